<?xml version="1.0" encoding="utf-8"?>
<feed xmlns="http://www.w3.org/2005/Atom" xml:lang="en">
<id>{{ id }}</id>
<title type="text">{{ page.title }}</title>
<updated>{{ updated }}</updated>
<author><name>{{ page.title }}</name></author>
<link rel="alternate" type="text/html" href="{{ link }}"/>
<link rel="self" type="application/atom+xml" href="{{ own_link }}"/>
{%- for entry in entries %}
<entry>
<id>urn:parallax:status:{{ page.name }}:{{ entry.anchor }}</id>
<title type="text">{{ entry.title }}</title>
<published>{{ "{:.3}"|format(entry.published) }}</published>
<updated>{{ "{:.3}"|format(entry.updated) }}</updated>
<link rel="alternate" type="text/html" href="{{ link }}#{{ entry.anchor }}"/>
<content type="text">{{ entry.content }}</content>
</entry>
{%- endfor %}
</feed>
