package macro

import (
	"fmt"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

func blockSizeMacros() []Macro {
	return []Macro{
		prim("block-size", "", "logical block size of the resource's block devices in bytes, nothing if none is stored",
			func(c *Context, _ Args) string {
				return schema.BlockSize.Of(c.Resource()).Text(c.Tree)
			}),
		prim("block-size-line", "", "line about the block size, nothing where it is 512", func(c *Context, _ Args) string {
			if n := c.BlockSize(); n != 0 && n != symlinktree.DefaultBlockSize {
				return fmt.Sprintf("     block size: %d\n", n)
			}
			return ""
		}),
	}
}
