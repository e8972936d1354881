// A Prettier plugin for the manual: paragraphs are wrapped, but tables and emphasis stay as they were typed. Prettier
// itself pads every cell to the width of its column, so that one changed cell changes all rows.

import { builders } from "prettier/doc";
import * as markdown from "prettier/plugins/markdown";

export const parsers = { manual: { ...markdown.parsers.markdown, astFormat: "manual" } };

export const printers = {
  manual: {
    ...markdown.printers.mdast,
    print(path, options, print) {
      const { type, position } = path.node;
      if (type === "emphasis") return ["*", path.map(print, "children"), "*"];
      if (type !== "table") return markdown.printers.mdast.print(path, options, print);
      const rows = options.originalText.slice(position.start.offset, position.end.offset).split("\n");
      return builders.join(
        builders.hardline,
        rows.map((row) => row.trim()),
      );
    },
  },
};
