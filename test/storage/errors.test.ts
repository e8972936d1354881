/** A system error while a file is opened or read becomes a storage error that tells what to do. */
import { constants } from "node:os";
import { expect, test } from "vitest";
import { toStorageError } from "../../src/storage/errors.ts";

test.each([
  ["EACCES", "CANNOT_OPEN", /the permissions of the file/],
  ["EPERM", "CANNOT_OPEN", /the permissions of the file/],
  ["ENOSPC", "DISK_FULL", /make room/],
  ["EROFS", "CANNOT_OPEN", /the permissions of the file/],
  ["EIO", "IO", /check the disk/],
  ["SQLITE_IOERR_FSYNC", "IO", /check the disk/],
  ["SQLITE_IOERR_WRITE", "IO", /check the disk/],
])("%s of the system is %s", (code, expected, remedy) => {
  const error = toStorageError(Object.assign(new Error("said by the system"), { code }), "chain.db", "chain");
  expect([error.code, error.file, error.message]).toEqual([expected, "chain.db", expect.stringMatching(remedy)]);
});

test("a used-up quota is a full disk, though Node has no name for it", () => {
  const error = Object.assign(new Error("unknown error"), { code: "UNKNOWN", errno: -constants.errno.EDQUOT });
  expect(toStorageError(error, "chain.db", "chain").code).toBe("DISK_FULL");
});
