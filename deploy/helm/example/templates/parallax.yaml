{{ include "parallax-hooks.postUpgrade" . }}
---
{{ include "parallax-hooks.test" . }}
