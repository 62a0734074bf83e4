# config.awk - writes the example of a configuration file from the lines of parse.awk: all options,
# each commented out with its default. Variable: state_dir, the folder of the systemd unit.

function wrap(text,    words, count, i, line) {
    count = split(text, words, " ")
    line = "#"
    for (i = 1; i <= count; i++) {
        if (length(line) + 1 + length(words[i]) > 100) {
            print line
            line = "#"
        }
        line = line " " words[i]
    }
    print line
}

# The value behind "[default ...", or what stands for one.
function value_of(key, kind, text) {
    if (key in examples) {
        return examples[key]
    }
    if (match(text, /\[default [^];]*/)) {
        return substr(text, RSTART + 9, RLENGTH - 9)
    }
    return kind == "VALUE..." ? "[VALUE]" : kind
}

BEGIN {
    FS = "\t"
    examples["worker_urls"] = "[http://engine-1:8000, http://engine-2:8000]"
    examples["prefill"] = "[http://prefill-1:8000 8998]"
    print "# The configuration of grapevine, which reads it at its start; `grapevine --config FILE"
    print "# --config-test` checks it. A router needs no more than worker_urls. The other options have the"
    print "# value that stands here, or none where it is in capitals."
}
$1 == "heading" {
    is_option = $2 != "Help topics" && $2 !~ /^Configuration file/
    if (is_option) {
        printf "\n# ---- %s ----\n", $2
    }
}
$1 == "entry" && is_option {
    split($2, parts, " ")
    key = substr(parts[1], 3)
    gsub(/-/, "_", key)
    text = $3
    sub(/\[default [^];]*; /, "[", text)
    sub(/ \[default [^]]*\]/, "", text)
    print ""
    wrap(text)
    if (key == "state_dir") {
        print key ": " state_dir
    } else if (key == "admin_access") {
        wrap("Of this host's users, only root and grapevine can read operator.key, and so administer the node.")
        print key ": operators"
    } else {
        print "#" key ": " value_of(key, parts[2], $3)
    }
}
