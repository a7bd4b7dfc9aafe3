"""report.py: prints the tables and draws the plot for one benchmark run."""

import subprocess

import bulk
import cases

ORDER = ["quorumfs"] + [name for name in cases.ALL if name != "quorumfs"] + ["ext4, 3 times", "history=0"]


def number(value):
    if value is None:
        return ""
    if value >= 1000:
        return f"{value:,.0f}"
    return f"{value:.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def print_table(rows, heads):
    widths = [max(len(row[i]) for row in rows + [heads]) for i in range(len(heads))]
    for row in [heads] + rows:
        print("  ".join([row[0].ljust(widths[0])] + [cell.rjust(width) for cell, width in zip(row[1:], widths[1:])]))


def table_row(title, own, results, names, fast_is_high):
    row = [title, f"{number(own['value'])} ({number(own['low'])}..{number(own['high'])})"]
    for name in names:
        other = results.get(name)
        if other is None or not other["value"] or not own["value"]:
            row.append("")
            continue
        ratio = other["value"] / own["value"] if fast_is_high else own["value"] / other["value"]
        row.append(number(ratio))
    return row


def print_results(data, wanted, bulk_wanted):
    names = [name for name in ORDER[1:] if any(name in results for results in data["figures"].values())]
    titles = {
        case.id: (case.title + {"per_second": ", /s", "p99_us": ", µs"}.get(case.figure, ", µs"), case.figure)
        for case in wanted
    }
    titles.update({name: (bulk.TITLES[name], "seconds") for name in bulk_wanted})
    rows = []
    for case, (title, figure) in titles.items():
        results = data["figures"].get(case, {})
        if "quorumfs" in results:
            rows.append(table_row(title, results["quorumfs"], results, names, figure == "per_second"))
    print(
        f"\nMedian of {data['rounds']} rounds of quorumfs (lowest..highest); then its time as a multiple of each"
        " peer's:"
    )
    print("below 1 quorumfs is faster.\n")
    print_table(rows, ["", "quorumfs"] + names)


def bulk_targets(figure):
    def ratio(case, a, b):
        return figure(case, a) / figure(case, b) if figure(case, a) and figure(case, b) else None

    yield "read of 1 GiB, cached / ext4", ratio("read-1g", "quorumfs", "ext4"), 1.2, "<="
    yield "write of 1 GiB / the same three times to ext4", ratio("write-1g", "quorumfs", "ext4, 3 times"), 2, "<="
    yield "ls -l of 100,000 / ext4", ratio("ls", "quorumfs", "ext4"), 2, "<="


def print_targets(data):
    def figure(case, peer):
        found = data["figures"].get(case, {}).get(peer)
        return found["value"] if found else None

    rows = []
    for text, ratio, limit, sense in list(cases.targets(figure)) + list(bulk_targets(figure)):
        if ratio is not None:
            met = ratio <= limit if sense == "<=" else ratio >= limit
            rows.append([text, number(ratio), f"{sense} {limit}", "met" if met else "not met"])
    rows.append(
        [
            "idle, % of one core",
            number(data["idle_percent"]),
            "< 0.5",
            "met" if data["idle_percent"] < 0.5 else "not met",
        ]
    )
    print("\nTargets:\n")
    print_table(rows, ["", "ratio", "target", ""])


def torn_reads(data):
    """Returns [(peer, number of gets in the mixed workload that read an empty or partly written value)]."""
    return [
        (peer, sum(result["torn"] for result in found["rounds"]))
        for peer, found in data["figures"].get("mixed", {}).items()
    ]


def print_all(data, wanted, bulk_wanted):
    print_results(data, wanted, bulk_wanted)
    if torn := torn_reads(data):
        print(
            "\nGets of the mixed load that met an empty or half written value: "
            + ", ".join(f"{peer} {n:,}" for peer, n in torn)
        )
    print_targets(data)
    for problem in data["problems"]:
        print("failed: " + problem)


# The groups of the chart: (case, title, [(peer, label)]). A plain overwrite is left out, because ext4 waits for its
# disk there, which flatters the others.
PLAIN, OWN = ("ext4", "plain directory"), ("quorumfs", "quorumfs")
PLOTTED = [
    ("get", "Read a small value", [PLAIN, OWN, ("Redis everysec", "Redis")]),
    ("put-many", "Overwrite one of 16,000", [PLAIN, OWN, ("Redis everysec", "Redis")]),
    ("put-new", "Create a new one", [PLAIN, OWN, ("Redis everysec", "Redis")]),
    ("put-durable", "Overwrite one and sync it to disk", [PLAIN, OWN, ("Redis always", "Redis")]),
]


def plot(data, path):
    """Draws the most important operations as horizontal bars on one linear scale, each with its value."""
    bars, script, row = [], [], 0
    for case, title, shown in PLOTTED:
        script.append(f"set label '{title}' at 0,{row} left font 'sans Bold,15'")
        for peer, label in shown:
            if result := data["figures"].get(case, {}).get(peer):
                row += 1
                colour = 0x1F6FEB if (peer, label) == OWN else 0xB1BAC4
                bars.append(f'{row} {result["value"]} {colour} "{label}" "{number(result["value"])} µs"')
        row += 1.5
    terminal = "pngcairo" if path.endswith(".png") else "svg"
    script += [
        f"set terminal {terminal} size 720,{round(40 + 26 * row)} font 'sans,14' noenhanced background 'white'",
        (
            f"set encoding utf8; set output '{path}'; unset key; unset border; unset xtics; set ytics scale 0; set"
            " rmargin 10"
        ),
        f"set yrange [{row - 0.7}:-0.7]; set xrange [0:*]; set style fill solid noborder",
        "set title 'Time for one value of 1 KiB; shorter is faster'",
        "$bars << END",
        *bars,
        "END",
        (
            "plot $bars using 2:1:(0):2:($1-0.38):($1+0.38):3:ytic(4) with boxxyerror linecolor rgb variable,"
            "$bars using 2:1:5 with labels left offset 0.5,0"
        ),
    ]
    subprocess.run(["gnuplot"], input="\n".join(script) + "\n", text=True, check=True)
