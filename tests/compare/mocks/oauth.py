"""The documents and endpoints of a login (RFC 9728, RFC 8414), on the host of the protected server."""

from dataclasses import dataclass

from mocks.web import Json

RESOURCE_PATH = "/.well-known/oauth-protected-resource"
ISSUER_PATH = "/.well-known/oauth-authorization-server"
ENDPOINTS = {"authorization": "/authorize", "token": "/token", "registration": "/register"}


@dataclass
class Login:
    is_down: bool = False
    registration_requests: int = 0

    @staticmethod
    def challenge(origin: str) -> dict[str, str]:
        return {"WWW-Authenticate": f'Bearer resource_metadata="{origin}{RESOURCE_PATH}"'}

    def answer(self, method: str, origin: str, path: str, resource: str) -> tuple[int, Json | str]:
        """Returns the status and the body for a request to another path than the MCP server's."""
        if path == RESOURCE_PATH:
            return 200, {"resource": resource, "authorization_servers": [origin]}
        if self.is_down:
            return 502, "no healthy upstream"
        if path == ISSUER_PATH:
            endpoints = {f"{name}_endpoint": origin + place for name, place in ENDPOINTS.items()}
            flow = {"response_types_supported": ["code"], "code_challenge_methods_supported": ["S256"]}
            return 200, {"issuer": origin} | endpoints | flow

        self.registration_requests += method == "POST" and path == ENDPOINTS["registration"]
        if path.partition("?")[0] in ENDPOINTS.values():
            return 400, {"error": "invalid_request"}
        return 404, ""
