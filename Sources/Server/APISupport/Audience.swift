package import HTTPServer
import MVCC
import NIOCore
package import StoreAccess

/// Whom a route answers that is not about keys, where there are users.
package enum Audience: Sendable {
    /// Every user.
    case users
    /// Those who may do everything.
    case root
}

extension LocalStore {
    /// A handler for these alone.
    /// - Parameter refusal: how the route tells others that it is not for them.
    package func only(
        _ audience: Audience, refusal: @escaping @Sendable (APIError) -> HTTPResponse = { $0.response },
        _ handler: @escaping HTTPRouter.Handler
    ) -> HTTPRouter.Handler {
        { [self] request, eventLoop, respond in
            let view = client(on: eventLoop).view(as: request.caller)
            do throws(StoreError) {
                switch audience {
                case .users: try view.requireUser()
                case .root: try view.requireRoot()
                }
            } catch {
                return respond(refusal(APIError(error).answering(request)))
            }
            handler(request, eventLoop, respond)
        }
    }
}
