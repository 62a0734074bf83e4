# man.awk - writes a manual page from the rows of --help=tsv.
# Variables: section, version; more: a file with the sections that the rows lack; also: the
# page to see, too.

function plain(text) { # nothing in it is an instruction for troff
    gsub(/\\/, "\\e", text)
    gsub(/-/, "\\-", text)
    gsub(/'/, "\\(aq", text)
    gsub(/`/, "\\(ga", text)
    gsub(/\^/, "\\(ha", text)
    gsub(/~/, "\\(ti", text)
    sub(/^\./, "\\\\\\&.", text)
    return text
}

function add(text) { body = body text "\n" }
function add_entry(term, text) { add(".TP\n.B " plain(term) "\n" plain(text)) }

BEGIN { FS = "\t" }
$1 == "about" {
    name = $2
    printf ".\\\" Made from %s --help; do not edit.\n", name
    printf ".TH %s %s \"\" \"%s %s\"\n", toupper(name), section, name, version
    printf ".SH NAME\n%s \\- %s\n", name, plain($3)
}
$1 == "usage" { printf ".SH SYNOPSIS\n.B %s\n", plain($2) }
$1 == "text" && !headed && !described++ { add(".SH DESCRIPTION") }
$1 == "text" { add(plain($2)) }
$1 == "heading" { headed = 1; add(".SH " toupper(plain($2))) }
$1 == "entry" { add_entry($2, $3) }
$1 == "command" { add_entry($2 ($4 == "" ? "" : " " $4), $3) }
$1 == "form" { sub(/ $/, "", $3); add_entry($2, $3 == "" ? "only global flags" : $3) }
$1 == "flag" {
    values = ($5 == "" ? "" : "default " $5) ($5 != "" && $6 != "" ? "; " : "") $6
    add_entry($2, $3 (values == "" ? "" : " [" values "]") ($7 == "" ? "" : " (also --" $7 ")"))
}
$1 == "example" { examples = examples plain($2) "\n" }
END {
    printf "%s", body
    while (more != "" && (getline line < more) > 0) {
        print line
    }
    if (examples != "") {
        printf ".SH EXAMPLES\n.nf\n%s.fi\n", examples
    }
    printf ".SH SEE ALSO\n.BR %s\n", also
}
