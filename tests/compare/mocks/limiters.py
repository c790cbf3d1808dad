"""Rate limiters, with the response headers of real ones."""

import math
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass

Headers = dict[str, str]


@dataclass(frozen=True)
class Usage:
    """A window's state after a request."""

    limit: int
    window: int  # In seconds.
    remaining: int
    reset_at: float  # A Unix time.
    is_refused: bool

    @property
    def reset_seconds(self) -> int:
        return max(1, math.ceil(self.reset_at - time.time()))

    def retry_after(self) -> Headers:
        return {"Retry-After": str(self.reset_seconds)} if self.is_refused else {}


class Limiter:
    """Counts the requests of all clients in fixed windows. Other clients take `taken` as each window opens."""

    def __init__(self, headers: Callable[[Usage], Headers], limit: int, window: int = 60, taken: int = 0) -> None:
        self.refused = 0
        self._headers = headers
        self._limit = limit
        self._window = window
        self._taken = taken
        self._lock = threading.Lock()
        self._reset_at = 0.0
        self._used = 0

    def take(self) -> tuple[bool, Headers]:
        """Counts a request. Returns whether it is allowed, and the headers of its response."""
        with self._lock:
            now = time.time()
            if now >= self._reset_at:
                self._reset_at = now - now % self._window + self._window
                self._used = self._taken
            self._used += 1

            # A limit of zero or less means that there is none.
            is_refused = 0 < self._limit < self._used
            self.refused += is_refused
            usage = Usage(self._limit, self._window, max(0, self._limit - self._used), self._reset_at, is_refused)

        return not is_refused, self._headers(usage)


def ietf(usage: Usage) -> Headers:
    """The separate headers of draft-ietf-httpapi-ratelimit-headers-06."""
    return usage.retry_after() | {
        "RateLimit-Limit": str(usage.limit),
        "RateLimit-Remaining": str(usage.remaining),
        "RateLimit-Reset": str(usage.reset_seconds),
    }


def tyk(usage: Usage) -> Headers:
    """`SendQuotas` in internal/rate/headers.go of TykTechnologies/tyk.

    It states the key's quota even if there is none. The limit is 0 without a key, and -1 for an unlimited key.
    """
    return {
        "X-RateLimit-Limit": str(usage.limit),
        "X-RateLimit-Remaining": str(usage.remaining),
        "X-RateLimit-Reset": str(int(usage.reset_at) if usage.limit > 0 else 0),
    }


def kong(usage: Usage) -> Headers:
    """`access` in kong/plugins/rate-limiting/handler.lua of Kong/kong."""
    unit = {1: "Second", 60: "Minute"}[usage.window]
    return ietf(usage) | {
        f"X-RateLimit-Limit-{unit}": str(usage.limit),
        f"X-RateLimit-Remaining-{unit}": str(usage.remaining),
    }


def laravel(usage: Usage) -> Headers:
    """`getHeaders` in src/Illuminate/Routing/Middleware/ThrottleRequests.php of laravel/framework.

    Only a refusal states the reset.
    """
    headers = {"X-RateLimit-Limit": str(usage.limit), "X-RateLimit-Remaining": str(usage.remaining)}
    if usage.is_refused:
        headers["X-RateLimit-Reset"] = str(int(usage.reset_at))
    return headers | usage.retry_after()


def express(usage: Usage) -> Headers:
    """`setLegacyHeaders` in source/headers.ts of express-rate-limit/express-rate-limit."""
    return usage.retry_after() | {
        "X-RateLimit-Limit": str(usage.limit),
        "X-RateLimit-Remaining": str(usage.remaining),
        "X-RateLimit-Reset": str(math.ceil(usage.reset_at)),
    }


def express_draft_8(usage: Usage) -> Headers:
    """`setDraft8Headers` in the same file."""
    name = f'"{usage.limit}-in-1min"'
    return usage.retry_after() | {
        "RateLimit": f"{name}; r={usage.remaining}; t={usage.reset_seconds}",
        "RateLimit-Policy": f"{name}; q={usage.limit}; w={usage.window}; pk=:MTJjYTE3YjQ5YWYy:",
    }


def envoy(usage: Usage) -> Headers:
    """`create` in source/extensions/filters/http/ratelimit/ratelimit_headers.cc of envoyproxy/envoy."""
    return {
        "x-ratelimit-limit": f"{usage.limit}, {usage.limit};w={usage.window}",
        "x-ratelimit-remaining": str(usage.remaining),
        "x-ratelimit-reset": str(usage.reset_seconds),
    }
