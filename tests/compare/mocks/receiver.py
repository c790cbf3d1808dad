"""Receives the notifications of all channels."""

import time
from dataclasses import dataclass
from typing import Any

from mocks.web import Handler, Json


@dataclass(frozen=True)
class Delivery:
    at: float  # `time.monotonic()`
    path: str
    body: Json


class Receiver(Handler):
    def __init__(self, deliveries: list[Delivery], *args: Any) -> None:
        self.deliveries = deliveries
        super().__init__(*args)

    def do_POST(self) -> None:
        body = self.read_json()
        self.deliveries.append(Delivery(time.monotonic(), self.path, body))
        if self.path.endswith("-chat"):
            return self.reply(200, "ok")
        # This is PagerDuty's reply. A webhook may send any.
        return self.reply(202, {"status": "success"})
