# zsh.awk - writes a completion for zsh. Needs flags.awk.

function quoted(text) {
    text = brief(text)
    gsub(/[\[\]:\\]/, "\\\\&", text)
    gsub(/'/, "'\\''", text)
    return text
}

$1 == "about" { printf "#compdef %s\n# Made from %s --help; do not edit.\n", $2, $2 }
$1 == "entry" && lists_commands {
    split($2, parts, " ")
    commands = commands "    '" parts[1] ":" quoted($3) "'\n"
    if (verbs($2) != "") {
        cases = cases parts[1] ") compadd " verbs($2) ";; "
    }
}
$1 == "entry" && !lists_commands && read_flag($2) {
    sub(/\.+$/, "", kind)
    words = choices($3)
    value = kind == "" ? "" : ":" kind ":"
    if (words != "") {
        value = value "(" words ")"
    } else if (is_file()) {
        value = value "_files"
    }
    spec = "[" quoted($3) "]" value
    lines = lines " \\\n    '*--" long (kind == "" ? "" : "=") spec "'"
    if (short != "") {
        lines = lines " \\\n    '*-" short spec "'"
    }
}
END {
    if (commands != "") {
        printf "local -a commands=(\n%s)\n", commands
        lines = lines " \\\n    '1:command:{_describe command commands}'"
        lines = lines " \\\n    '2:verb:{case $line[1] in " cases "*) _files;; esac}' '*:argument:_files'"
    }
    printf "_arguments%s\n", lines
}
