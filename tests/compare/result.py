"""What one build did in one story."""

from dataclasses import dataclass, field


@dataclass
class Result:
    # How the build departed from the story's right result.
    faults: list[str] = field(default_factory=list)
    # Why the story could not be judged.
    error: str | None = None

    pages: int = 0
    warnings: int = 0
    messages: int = 0
    # From the first request that a mock failed, or without one from the start of the fault.
    seconds_to_page: int | None = None
    # From the repair.
    seconds_to_resolution: int | None = None
    downtime_seconds: int = 0
    exit_statuses: list[int] = field(default_factory=list)
    # The messages and verdicts, in order.
    timeline: list[str] = field(default_factory=list)

    @property
    def judgement(self) -> str:
        if self.faults:
            return "wrong"
        return "not judged" if self.error else "right"


@dataclass(frozen=True)
class Variation:
    """How far two runs of one build usually differ in a story."""

    pages: int = 0
    warnings: int = 0
    messages: int = 0
    seconds_to_page: int = 15
    # Both of these depend on when the next probe is due.
    seconds_to_resolution: int = 35
    downtime_seconds: int = 35
