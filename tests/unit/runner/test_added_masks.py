"""`::add-mask::` in output that arrives in pieces."""

from dkronpy.runner.spool import SpoolOutput

OUTPUT = b"a::b\n+ echo ::add-mask::hunter22 \r\nx hunter22 y\n::add-mask::swordfish"


def test_it_does_not_matter_where_the_output_is_split(tmp_path):
    for size in range(1, len(OUTPUT) + 1):
        output = SpoolOutput(tmp_path)
        output.hold()
        calls = []
        output.on_mask_added = lambda calls=calls: calls.append(1)
        for start in range(0, len(OUTPUT), size):
            output.append(OUTPUT[start : start + size])
        output.close()
        assert (output.tail, calls) == (b"a::b\n+ echo ::add-mask::***\nx *** y\n::add-mask::***", [1])
        assert output.mask.mask_text("swordfish") == "***"
