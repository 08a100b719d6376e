"""The generator of docs/benchmarks.md.

    tarball ─▶ measure ─▶ jepsen/bench-report/SECTION.json ─▶ tables ─▶ page ─▶ docs/benchmarks.md, README.md

`sections` lists the commands. `tables` and `page` are pure functions of the saved figures.
"""
