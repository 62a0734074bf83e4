# flags.awk - what the completions of all shells need of a row of --help=tsv; loaded before them.

# Split the call of a flag, "-o, --output FORMAT": sets `long`, `short` and `kind` (the last word,
# "" for a switch).
function read_flag(tag,    count, parts, i) {
    long = short = kind = ""
    count = split(tag, parts, /[ ,\/]+/)
    for (i = 1; i <= count; i++) {
        if (parts[i] ~ /^--/ && long == "") {
            long = substr(parts[i], 3)
        } else if (parts[i] ~ /^-[a-zA-Z]$/ && short == "") {
            short = substr(parts[i], 2)
        } else if (parts[i] !~ /^-/ && kind == "") {
            kind = parts[i]
        }
    }
}

# The verbs in the arguments of a command, "[add|drain]", separated by spaces; "" without.
function verbs(arguments,    parts) {
    split(arguments, parts, " ")
    gsub(/\[|\]/, "", parts[1])
    if (match(arguments, /\[[a-z]+ [A-Z]/)) { # a single verb with its argument, "[forget NAME...]"
        return substr(arguments, RSTART + 1, RLENGTH - 3)
    }
    return parts[1] ~ /^[a-z]+\|/ && gsub(/\|/, " ", parts[1]) ? parts[1] : ""
}

# Is the value of the flag the name of a file or folder?
function is_file() { return kind == "FILE" || $4 == "FILE" }

# The words that the value can be, separated by spaces: those of the row, those of the call, as in
# "strict|warn", or those that the description quotes. "" when it can be anything.
function choices(text,    words, count) {
    if (kind == "" || is_file()) {
        return ""
    }
    if (kind == "FORMAT") {
        return "table wide json"
    }
    if (kind ~ /^[a-z]+(\|[a-z]+)+$/) {
        gsub(/\|/, " ", kind)
        return kind
    }
    if ($4 != "") {
        words = $4
        gsub(/,/, "", words)
        return words
    }
    while (match(text, /'[a-z]+'/)) {
        words = words (words == "" ? "" : " ") substr(text, RSTART + 1, RLENGTH - 2)
        text = substr(text, RSTART + RLENGTH)
        count++
    }
    return count > 1 ? words : ""
}

# The beginning of a description, up to its first pause.
function brief(text) {
    sub(/ \[.*/, "", text)
    sub(/[.;] .*/, "", text)
    sub(/\.$/, "", text)
    return text
}

BEGIN { FS = "\t" }
$1 == "about" { program = $2 }

# A form is a command, or a command and a verb. `forms` has them in order, `flags_of` the flags of
# each, and `is_special` the flags that only some take.
$1 == "form" {
    forms[++form_count] = $2
    flags_of[$2] = $3
    sub(/ $/, "", flags_of[$2])
    count = split(flags_of[$2], parts, " ")
    for (i = 1; i <= count; i++) {
        is_special[parts[i]] = 1
    }
}
