#!/usr/bin/env python3
"""Checks proofs of a Cairn chain, and evidence, with nothing but Python's standard library (docs/design/proofs.md).

    check_proof.py --genesis genesis.json proof.json          a proof, or what a page or a node saved; - is standard input
    check_proof.py --genesis genesis.json --producers p.json proof.json    with changes of the producers that it lacks
    check_proof.py --genesis genesis.json --key greeting --max-age 60 proof.json    only a recent proof of this key
    check_proof.py --genesis genesis.json --collection claims --time 2040-12-31T23:59:59.999Z claims.proof
    check_proof.py --vectors vectors.json                     the test vectors, each with a bit flipped here and there

Exit status: 0 all as it should be, 1 a proof does not hold, 2 wrong usage, 3 a file cannot be read.

It shares no line with the TypeScript implementation: that both agree on every vector is the point of it.
"""

import argparse
import base64
import functools
import hashlib
import io
import json
import random
import re
import struct
import sys
import time
from datetime import datetime, timedelta, timezone
from decimal import Decimal

# Ed25519 (RFC 8032), verification only, in extended coordinates.

P = 2**255 - 19
L = 2**252 + 27742317777372353535851937790883648493
D = -121665 * pow(121666, P - 2, P) % P
SQRT_M1 = pow(2, (P - 1) // 4, P)


def point_add(p, q):
    a = (p[1] - p[0]) * (q[1] - q[0]) % P
    b = (p[1] + p[0]) * (q[1] + q[0]) % P
    c = 2 * p[3] * q[3] * D % P
    d = 2 * p[2] * q[2] % P
    e, f, g, h = b - a, d - c, d + c, b + a
    return (e * f % P, g * h % P, f * g % P, e * h % P)


def point_multiply(scalar, point):
    result = (0, 1, 1, 0)
    while scalar > 0:
        if scalar & 1:
            result = point_add(result, point)
        point = point_add(point, point)
        scalar >>= 1
    return result


def point_equal(p, q):
    return (p[0] * q[2] - q[0] * p[2]) % P == 0 and (p[1] * q[2] - q[1] * p[2]) % P == 0


def recover_x(y, sign):
    if y >= P:
        return None
    x2 = (y * y - 1) * pow(D * y * y + 1, P - 2, P) % P
    if x2 == 0:
        return None if sign else 0
    x = pow(x2, (P + 3) // 8, P)
    if (x * x - x2) % P != 0:
        x = x * SQRT_M1 % P
    if (x * x - x2) % P != 0:
        return None
    return P - x if (x & 1) != sign else x


def point_decompress(data):
    y = int.from_bytes(data, "little")
    sign = y >> 255
    y &= (1 << 255) - 1
    x = recover_x(y, sign)
    return None if x is None else (x, y, 1, x * y % P)


BASE_Y = 4 * pow(5, P - 2, P) % P
BASE_X = recover_x(BASE_Y, 0)
BASE = (BASE_X, BASE_Y, 1, BASE_X * BASE_Y % P)


def has_small_order(point):
    return point_equal(point_multiply(8, point), (0, 1, 1, 0))


@functools.lru_cache(maxsize=4096)  # Proofs of one chain repeat the signatures of its changes.
def verify_signature(key, digest, signature):
    """As strict as every node: see "Signatures" in docs/design/proofs.md."""
    a, r = point_decompress(key), point_decompress(signature[:32])
    s = int.from_bytes(signature[32:], "little")
    if a is None or r is None or s >= L or has_small_order(a) or has_small_order(r):
        return False
    h = int.from_bytes(hashlib.sha512(signature[:32] + key + digest).digest(), "little") % L
    return point_equal(point_multiply(s, BASE), point_add(r, point_multiply(h, a)))


# Hashes and RFC 9162 trees.


def sha256(data):
    return hashlib.sha256(data).digest()


def leaf_hash(data):
    return sha256(b"\x00" + data)


def node_hash(left, right):
    return sha256(b"\x01" + left + right)


class Wrong(Exception):
    """The proof does not show what it says."""


def demand(condition, what):
    if not condition:
        raise Wrong(what)


def root_from(leaf, index, size, path):
    """The root that an inclusion proof leads to (section 2.1.3.2); None when it has the wrong length."""
    if not 0 <= index < size:
        return None
    fn, sn, root = index, size - 1, leaf
    for sibling in path:
        if sn == 0:
            return None
        if fn & 1 or fn == sn:
            root = node_hash(sibling, root)
            while fn != 0 and not fn & 1:
                fn, sn = fn >> 1, sn >> 1
        else:
            root = node_hash(root, sibling)
        fn, sn = fn >> 1, sn >> 1
    return root if sn == 0 else None


def is_consistent(first, second, first_root, second_root, path):
    """Section 2.1.4.2."""
    if first > second:
        return False
    if first == second:
        return not path and first_root == second_root
    if first == 0:
        return not path and first_root == sha256(b"")
    fn, sn = first - 1, second - 1
    while fn & 1:
        fn, sn = fn >> 1, sn >> 1
    nodes = [first_root] + path if fn == 0 else list(path)
    if not path or not nodes:
        return False
    fr = sr = nodes[0]
    for node in nodes[1:]:
        if sn == 0:
            return False
        if fn & 1 or fn == sn:
            fr, sr = node_hash(node, fr), node_hash(node, sr)
            while fn != 0 and not fn & 1:
                fn, sn = fn >> 1, sn >> 1
        else:
            sr = node_hash(sr, node)
        fn, sn = fn >> 1, sn >> 1
    return sn == 0 and fr == first_root and sr == second_root


# Strict protobuf: what is read is written again and must be the same bytes.


def read_varint(data, at):
    value = shift = 0
    while True:
        demand(at < len(data) and shift < 64, "a varint is cut short")
        byte = data[at]
        at += 1
        value |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            return value, at


def write_varint(value):
    out = bytearray()
    while True:
        byte = value & 0x7F
        value >>= 7
        out.append(byte | (0x80 if value else 0))
        if not value:
            return bytes(out)


def fields_of(data, kinds):
    """Values by field number. `kinds`: number -> "number", "bool" or "bytes"; a list of values each."""
    found, at = {number: [] for number in kinds}, 0
    while at < len(data):
        tag, at = read_varint(data, at)
        kind = kinds.get(tag >> 3)
        demand(kind is not None and tag & 7 == (2 if kind == "bytes" else 0), "an unknown field")
        value, at = read_varint(data, at)
        if kind == "bytes":
            demand(at + value <= len(data), "bytes are cut short")
            value, at = data[at : at + value], at + value
        else:
            demand(value < 2**53 if kind == "number" else value == 1, "a number out of range")
        found[tag >> 3].append(value)
    written = b""
    for number, values in sorted(found.items()):
        for value in values:
            if kinds[number] == "bytes":
                written += write_varint(number << 3 | 2) + write_varint(len(value)) + value
            else:
                demand(value != 0, "a default that is written out")
                written += write_varint(number << 3) + write_varint(value)
    demand(written == data, "another encoding than the one there is")
    return found


def only(values, length=None):
    demand(len(values) == 1 and (length is None or len(values[0]) == length), "a field is missing or of another length")
    return values[0]


def number(values):
    demand(len(values) <= 1, "a field comes twice")
    return values[0] if values else 0


HEADER = {n: "number" for n in (1, 3, 5, 10)} | {n: "bytes" for n in (2, 4, 6, 7, 8, 9, 11, 12, 14, 15, 16)}
HEADER[13] = "bool"


class Header:
    def __init__(self, data):
        demand(len(data) <= 1024, "a header is too long")
        fields = fields_of(data, HEADER)
        self.id = sha256(data)
        self.height, self.view = number(fields[1]), number(fields[3])
        self.parent, self.configuration = only(fields[2], 32), only(fields[11], 32)
        self.transaction_root, self.receipt_root = only(fields[6], 32), only(fields[7], 32)
        self.history_root, self.producer = only(fields[9], 32), only(fields[4], 32)
        self.state_hash = only(fields[8], 32)
        self.data, self.time, self.irreversible_height = data, number(fields[5]), number(fields[10])
        self.entry_hash, self.proof_hash, self.bill_hash = (fields[n][0] if fields[n] else None for n in (14, 15, 16))
        # Keys that have signed, if this is the header of a certificate.
        self.signers = []
        self.closing = number(fields[13]) == 1
        self.next_configuration = fields[12][0] if fields[12] else None
        for optional in (12, 14, 15, 16):
            demand(all(len(each) == 32 for each in fields[optional]) and len(fields[optional]) <= 1, "a hash")


ENGINES = ["raft", "vsr", "bft"]


class Configuration(list):
    """The keys of a producer set with its engine, and as it is encoded what producers have decided about besides."""

    decided = b""

    def __init__(self, keys, engine):
        super().__init__(keys)
        self.engine = engine

    def quorum(self):
        return (2 * len(self) // 3 if self.engine == "bft" else len(self) // 2) + 1


def configuration_hash(producers):
    return sha256(b"".join(b"\x0a\x20" + key for key in producers) + producers.decided)


class Sets:
    """Producer sets that together commit the blocks from one height to another: one, or two during a change."""

    def __init__(self, producers, following, first, last):
        self.all = [producers] if following is None else [producers, following]
        self.members = producers + [key for key in following or [] if key not in producers]
        self.first, self.last = first, last
        self.hash = configuration_hash(producers)
        if following is not None:
            self.hash = sha256(b"\x0a\x20" + self.hash + b"\x12\x20" + configuration_hash(following))
        # The old engine commits until the change has ended.
        self.engine = producers.engine

    def counts(self, now):
        """Does it still count what they signed when these are the producers? Not if they were trusted then and may be Byzantine now."""
        return any(set(each) == set(now) and (each.engine == "bft" or now.engine != "bft") for each in self.all)

    def judges(self, header):
        return self.hash == header.configuration and self.first <= header.height <= self.last

    def demand_final(self, header):
        """During a change, a block that names the next set again is a carrier: it is never irreversible itself."""
        demand(len(self.all) == 1 or header.next_configuration is None, "of a carrier")

    def demand(self, signers):
        for producers in self.all:
            demand(len([key for key in producers if key in signers]) >= producers.quorum(), "no quorum")


EVER = 2**53


def canonical(value):
    """The one text of a JSON value (RFC 8785). A genesis has no fractions."""
    if isinstance(value, dict):
        names = sorted(value, key=lambda name: name.encode("utf-16-be", "surrogatepass"))
        return "{" + ",".join(canonical(name) + ":" + canonical(value[name]) for name in names) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(canonical, value)) + "]"
    demand(not isinstance(value, float), "a genesis has whole numbers only")
    return json.dumps(value, ensure_ascii=False)


class Chain:
    """What the genesis says, and the changes of the producer set that were proven since."""

    def __init__(self, genesis):
        fits = isinstance(genesis, dict) and genesis.get("engine") in ENGINES
        fits = fits and all(isinstance(genesis.get(name), kind) for name, kind in (("producers", list), ("application", dict)))
        demand(fits and all(isinstance(each, dict) for each in genesis["producers"]), "no genesis of a chain")
        self.genesis = genesis
        self.id = sha256(canonical(genesis).encode("utf-8", "surrogatepass"))
        keys = [hash_of(producer.get("key")) for producer in genesis["producers"]]
        self.producers = Configuration(keys, genesis["engine"])
        # Heights of the blocks that began a change, each with the set to come.
        self.changed = []
        self.ever = set(self.producers)
        self.sets = [Sets(self.producers, None, 0, EVER)]
        # The block that began the last change, and whether former producers count: for evidence, which accuses them.
        self.known, self.everybody = None, False

    def sets_of(self, header, sets=None):
        found = [each for each in sets or self.sets if each.judges(header)]
        demand(found, "producers that are not known")
        return found[0]

    def demand_present(self, header):
        """Who was replaced can sign anything for the old heights: that proves nothing any more."""
        signers = self.sets_of(header)
        if self.everybody or header.id == self.known or signers.counts(self.sets[-1].all[0]):
            return
        end = next(height for height, now in self.changed if height >= header.height and not signers.counts(now))
        raise Wrong(f"signed by a producer set that block {end} has replaced; ask a node for a new proof")

    def change(self, block, following):
        """The sets after a block has begun to change the newest set."""
        height, self.known = block.height, block.id
        newest = self.sets[-1]
        newest.last = height
        joint = Sets(newest.all[0], following, height + 1, EVER)
        if len(self.sets) > 1:
            self.sets[-2].last = min(self.sets[-2].last, height)
        self.sets += [joint, Sets(following, None, height + 2, EVER)]
        self.changed.append((height, following))
        self.ever |= set(following)

    def digest(self, kind, content):
        return sha256(b"cairn/1/" + kind + b"\x00" + self.id + content)

    def demand_signed(self, key, kind, content, signature):
        demand(len(signature) == 64, "a signature of another length")
        demand(verify_signature(key, self.digest(kind, content), signature), "a signature is not its signer's")


def reference(view, height, block_id):
    out = b""
    if view:
        out += b"\x08" + write_varint(view)
    if height:
        out += b"\x10" + write_varint(height)
    return out + b"\x1a\x20" + block_id


def certified(chain, data, sets=None):
    """The header that a certificate proves irreversible, every signature checked; `sets`: by these, not by those known."""
    fields = fields_of(data, {1: "number", 2: "bytes", 3: "bytes", 4: "bytes"})
    headers = fields[4] or fields[2]
    demand(headers, "no header")
    engine = chain.sets_of(Header(headers[0]), sets).engine
    header = by_commits(chain, data, sets) if engine == "bft" else by_acks(chain, data, sets)
    if sets is None:
        chain.demand_present(header)
    return header


def by_acks(chain, data, known):
    fields = fields_of(data, {1: "number", 2: "bytes", 3: "bytes"})
    view, path = number(fields[1]), [Header(each) for each in fields[2]]
    for below, above in zip(path, path[1:]):
        demand(above.parent == below.id, "headers do not connect")
        # Only carriers of a later view can commit a block of an earlier one, and only under the same sets.
        demand(below.view == view or above.configuration == below.configuration, "headers of several producer sets")
    demand(all(each.view == view or (each.view < view and each.closing) for each in path), "a header of another view")
    sets, signers = chain.sets_of(path[0], known), set()
    sets.demand_final(path[0])
    for ack in fields[3]:
        parts = fields_of(ack, {1: "bytes", 2: "number", 3: "bytes"})
        signer, position = only(parts[1], 32), number(parts[2])
        demand(position < len(path), "an ack for a block outside the path")
        demand(signer in sets.members and signer not in signers, "a signer that does not count")
        signers.add(signer)
        block = path[position]
        demand(block.view == view, "an ack for a block of another view")
        chain.demand_signed(signer, b"ack", reference(view, block.height, block.id), only(parts[3], 64))
    sets.demand(signers)
    path[0].signers = signers
    return path[0]


def by_commits(chain, data, known):
    fields = fields_of(data, {1: "bool", 2: "bytes", 3: "bytes", 4: "bytes"})
    demand(number(fields[1]) == 1, "made of prepares, not of commits")
    header, last, signers = Header(only(fields[2])), -1, set()
    # The last block of an engine may have been committed by a carrier above it.
    path = [*map(Header, fields[4]), header]
    for below, above in zip(path, path[1:]):
        demand(above.parent == below.id and above.configuration == below.configuration, "headers do not connect")
    sets = chain.sets_of(path[0], known)
    sets.demand_final(path[0])
    for each in fields[3]:
        parts = fields_of(each, {1: "number", 2: "bytes"})
        signer = number(parts[1])
        demand(last < signer < len(sets.members), "a signer that does not count")
        last = signer
        signers.add(sets.members[signer])
        content = reference(header.view, header.height, header.id)
        chain.demand_signed(sets.members[signer], b"commit", content, only(parts[2], 64))
    sets.demand(signers)
    path[0].signers = signers
    return path[0]


# Proofs as they are written in JSON.


class Members:
    def __init__(self, value, names, optional=()):
        fits = isinstance(value, dict) and set(names) <= set(value) <= {*names, *optional}
        demand(fits, "members that do not belong, or are missing")
        self.value = value

    def text(self, name):
        demand(isinstance(self.value[name], str), f"{name} is not text")
        return self.value[name]

    def count(self, name):
        value = self.value[name]
        demand(type(value) is int and 0 <= value < 2**53, f"{name} is not a count")
        return value

    def bytes(self, name):
        text = self.text(name)
        demand(re.fullmatch(r"[A-Za-z0-9_-]*", text) and len(text) % 4 != 1, f"{name} is not base64url")
        data = base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
        demand(base64.urlsafe_b64encode(data).rstrip(b"=").decode() == text, f"{name} is not in its one form")
        return data

    def hash(self, name):
        return hash_of(self.text(name))

    def list(self, name):
        demand(isinstance(self.value[name], list), f"{name} is not a list")
        return self.value[name]

    def hashes(self, name):
        return [hash_of(each) for each in self.list(name)]


def hash_of(text):
    demand(isinstance(text, str) and re.fullmatch(r"[0-9a-f]{64}", text), "no hash")
    return bytes.fromhex(text)


def demand_history(block_id, height, header, path):
    """A block is the certified one, or one of those that the certified header's historyRoot is of."""
    if header.id == block_id:
        demand(not path, "a path where none is needed")
        return
    root = root_from(leaf_hash(block_id), height, header.height, path)
    demand(root == header.history_root, "historyPath does not lead to the certified header")


def failure_in(receipt):
    """Why a transaction changed nothing (message TransactionFailure); None unless it failed."""
    prefix = b"\0cairn/failure/1\0"
    if not receipt.startswith(prefix):
        return None
    fields = fields_of(receipt[len(prefix) :], {1: "bytes", 2: "bytes"})
    return {name: b"".join(fields[n]).decode() for n, name in ((1, "code"), (2, "message"))}


def check_transaction(chain, proof):
    names = "format chainId id height index count transaction transactionPath receipt receiptPath countPeaks header historyPath certificate"
    members = Members(proof, names.split())
    demand(members.hash("chainId") == chain.id, "another chain")
    header = Header(members.bytes("header"))
    height, index, count = members.count("height"), members.count("index"), members.count("count")
    demand(header.height == height, "height is not the header's")
    demand(tree_size(members.list("countPeaks"), header.receipt_root) == count, "countPeaks does not show the count")
    leaf = leaf_hash(members.bytes("transaction"))
    demand(leaf == members.hash("id"), "id is not the transaction's")
    root = root_from(leaf, index, count, members.hashes("transactionPath"))
    demand(root == header.transaction_root, "transactionPath does not lead to the header")
    receipt = members.bytes("receipt")
    root = root_from(leaf_hash(receipt), index, count, members.hashes("receiptPath"))
    demand(root == header.receipt_root, "receiptPath does not lead to the header")
    top = certified(chain, members.bytes("certificate"))
    demand_history(header.id, height, top, members.hashes("historyPath"))
    shown = {"id": leaf.hex(), "height": height, "index": index, "failure": failure_in(receipt)}
    shown |= attempt(content_in, members.bytes("transaction")) or {}
    shown["receipt"] = attempt(receipt_in, chain, receipt) or base64url(receipt)
    return shown | committed(chain, header, top)


def tree_size(peaks, root):
    """Number of leaves of the tree whose whole subtrees, largest first, have these first leaves and right siblings."""
    size, nodes = 0, []
    for each in peaks:
        members = Members(each, ["receipt", "path"])
        path, node = members.hashes("path"), leaf_hash(members.bytes("receipt"))
        for sibling in path:
            node = node_hash(node, sibling)
        demand(not nodes or len(path) < nodes[-1][0], "subtrees that do not get smaller")
        nodes.append((len(path), node))
        size += 1 << len(path)
    folded = None
    for _, node in reversed(nodes):
        folded = node if folded is None else node_hash(node, folded)
    return size if (folded or sha256(b"")) == root else None


def check_block(chain, proof):
    members = Members(proof, "format chainId height header historyPath certificate".split())
    demand(members.hash("chainId") == chain.id, "another chain")
    header = Header(members.bytes("header"))
    demand(header.height == members.count("height"), "height is not the header's")
    top = certified(chain, members.bytes("certificate"))
    demand_history(header.id, header.height, top, members.hashes("historyPath"))
    return {"id": header.id.hex(), "height": header.height} | committed(chain, header, top)


def committed(chain, header, top):
    """A block, and who has certified it. Its own engine is unknown when its producers are."""
    judges = [each for each in chain.sets if each.judges(header)]
    block = {"chainId": chain.id.hex(), "blockId": header.id.hex(), "time": header.time}
    engines = {"engine": judges[0].engine if judges else None, "certifiedEngine": chain.sets_of(top).engine}
    return block | engines | {"certifiedHeight": top.height, "signers": sorted(key.hex() for key in top.signers)}


def check_state(chain, proof):
    """All entries of a range of the state after a block."""
    members = Members(proof, "format block start entries tree".split(), ["end"])
    block = check(chain, members.value["block"], ["cairn-block-proof-1"])
    start = members.bytes("start")
    end = members.bytes("end") if "end" in members.value else None
    found = range_in(tree_of(header_in(proof["block"]), members.bytes("tree")), start, end)
    entries = [Members(each, ["key", "value"]) for each in members.list("entries")]
    given = [(each.bytes("key"), sha256(each.bytes("value"))) for each in entries]
    demand(given == found, "the entries are not those of the tree")
    about = name_of(chain, start) | {"absent": not found} if end == start + b"\0" else {}
    about["range"] = {"start": proof["start"], "end": proof.get("end")}
    return {**about, **block, "entries": len(found), "state": [readable(chain, entry) for entry in entries]}


def header_in(block_proof):
    return Header(Members(block_proof, block_proof).bytes("header"))


def tree_of(header, data):
    """The entries of a pruned tree of the state after a block, as read_tree gives them."""
    root, shown = read_tree(data)
    demand(sha256(b"\x02" + root) == header.state_hash, "the tree does not lead to the header")
    keys = [key for key, _ in filter(None, shown)]
    demand(all(a < b for a, b in zip(keys, keys[1:])), "keys are not in order")
    return shown


def range_in(shown, start, end):
    """All keys of a range, each with the hash of its value."""
    before = [at for at, entry in enumerate(shown) if entry and entry[0] <= start]
    demand(before, "the entry before the range is left out")
    found = []
    for entry in shown[before[-1] :]:
        demand(entry, "entries of the range may be left out")
        key, value_hash = entry
        if key >= start and (end is None or key < end):
            found.append((key, value_hash))
        if end is not None and end <= key + b"\0":
            break
    return found


def readable(chain, entry):
    """The built-in application keeps the height of the last write in front of a value, others have JSON."""
    key, value = entry.bytes("key"), entry.bytes("value")
    if not is_kv(chain) or not key:
        return {"key": text_of(key), "value": text_of(value)}
    return {"key": text_of(key), "value": text_of(value[8:]), "version": int.from_bytes(value[:8], "big")}


def text_of(data):
    try:
        return data.decode()
    except UnicodeDecodeError:
        return {"base64url": base64url(data)}


def read_tree(data):
    """The hash of a pruned tree, and its entries in order: (key, hash of the value), or None for what is left out."""
    shown, at = [], 0

    def take(length):
        nonlocal at
        demand(at + length <= len(data), "the tree is cut short")
        at += length
        return data[at - length : at]

    def read():
        """The hash of what is next; None for a node, whose children follow."""
        kind = take(1)[0]
        if kind in (0, 3):
            length = int.from_bytes(take(4 if kind == 3 else 2), "big")
            demand(kind == 0 or length > 0xFFFF, "a short key in the form of a long one")
            key = take(length)
            value_hash = take(32)
            shown.append((key, value_hash))
            return sha256(b"\x00" + value_hash + key)
        if kind == 2:
            shown.append(None)
            return take(32)
        demand(kind == 1, "no node of a tree")
        count = take(1)[0]
        demand(2 <= count <= 32, "a node with too few children, or too many")
        nodes.append((count, []))
        return None

    # Nodes that lack children, from the root down. Somebody may have chosen long keys for a deep tree.
    nodes = []
    last = read()
    while nodes:
        count, children = nodes[-1]
        if last is not None:
            children.append(last)
        last = read() if len(children) < count else sha256(b"\x01" + b"".join(nodes.pop()[1]))
    demand(at == len(data), "something follows the tree")
    return last, shown


def check_head(chain, proof):
    names = "format chainId from fromHeader historyPath consistencyPath certificate"
    members = Members(proof, names.split())
    demand(members.hash("chainId") == chain.id, "another chain")
    old, new = Header(members.bytes("fromHeader")), certified(chain, members.bytes("certificate"))
    demand(old.height == members.count("from"), "from is not the header's")
    demand(new.height >= old.height, "an older head")
    demand_history(old.id, old.height, new, members.hashes("historyPath"))
    path = members.hashes("consistencyPath")
    consistent = is_consistent(old.height, new.height, old.history_root, new.history_root, path)
    demand(consistent, "consistencyPath does not show that one history goes on with the other")
    return {"from": old.id.hex(), "id": new.id.hex(), "height": new.height} | committed(chain, new, new)


# Members of a change that may be missing, and how they begin in an encoded Configuration.
VERSIONS = {"rulesVersion": b"\x10", "applicationVersion": b"\x18"}
OPTIONAL = [*VERSIONS, "engine", "private", "code", "clauses"]


def check_producers(chain, proof):
    """Changes of the producer set, each by the set before it or by both; the chain knows them from then on."""
    members = Members(proof, "format chainId above changes".split())
    demand(members.hash("chainId") == chain.id, "another chain")
    demand(members.count("above") == (chain.changed[-1][0] if chain.changed else 0), "it does not go on from what is known")
    demand(len(members.list("changes")) <= 32, "too many changes")
    for each in members.list("changes"):
        change = Members(each, "header producers historyPath certificate".split(), OPTIONAL)
        header, following = Header(change.bytes("header")), Configuration(change.hashes("producers"), chain.producers.engine)
        for name, tag in VERSIONS.items():
            if name in each:
                demand(1 <= change.count(name) <= 1_000_000, "no version")
                following.decided += tag + write_varint(change.count(name))
        if "engine" in each:
            following.engine = change.text("engine")
            demand(following.engine in ENGINES, "no engine")
            following.decided += b"\x20" + write_varint(ENGINES.index(following.engine))
        if "private" in each:
            demand(type(each["private"]) is bool, "private is not a boolean")
            following.decided += b"\x28" + write_varint(int(each["private"]))
        if "code" in each:
            following.decided += b"\x32\x20" + change.hash("code")
        if "clauses" in each:
            clauses = change.text("clauses").encode()
            following.decided += b"\x3a" + write_varint(len(clauses)) + clauses
        newest = chain.sets[-1]
        demand(header.configuration == newest.hash and header.height >= newest.first, "of another producer set")
        demand(0 < len(following) <= 200 and len(set(following)) == len(following), "no producer set")
        demand(configuration_hash(following) == header.next_configuration, "not the set that the header proposes")
        joint = Sets(newest.all[0], following, header.height + 1, EVER)
        top = certified(chain, change.bytes("certificate"), [*chain.sets, joint])
        demand_history(header.id, header.height, top, change.hashes("historyPath"))
        chain.change(header, following)
    return {"changes": len(chain.changed), "producers": len(chain.sets[-1].members)}


def check_fork(chain, proof):
    """Two blocks of one height, each certified; each by its own list of changes where there are two ways."""
    demand(isinstance(proof, dict), "no object")
    optional = {name: proof[name] for name in ("producers", "secondProducers") if name in proof}
    members = Members(proof, ["format", "chainId", "first", "second", *optional])
    demand(members.hash("chainId") == chain.id, "another chain")
    ways = optional.get("producers", []), optional.get("secondProducers", optional.get("producers", []))
    shown = []
    for block, producers in zip((proof["first"], proof["second"]), ways):
        demand(isinstance(producers, list), "no list of proofs")
        own = Chain(chain.genesis)
        own.everybody = True
        for each in producers:
            known = len(own.changed)
            demand(check(own, each, ["cairn-producers-proof-1"])["changes"] > known, "no change in a proof of changes")
        shown.append(check(own, block, ["cairn-block-proof-1"]))
    demand(shown[0]["height"] == shown[1]["height"], "blocks of two heights")
    demand(shown[0]["id"] != shown[1]["id"], "one block twice")
    return {"height": shown[0]["height"], "ids": [each["id"] for each in shown]}


VOTE = {1: "number", 2: "number", 3: "bytes"}


def check_producer(chain, proof):
    """Two things that one producer signed, of which no correct one signs both: everything stands in `evidence`."""
    names = "format chainId kind producer view height first second evidence"
    members = Members(proof, names.split())
    has_bft = any(producers.engine == "bft" for each in chain.sets for producers in each.all)
    demand(has_bft and members.hash("chainId") == chain.id, "another chain, or one without such evidence")
    fields = fields_of(members.bytes("evidence"), {1: "bytes", 2: "bytes", 3: "bytes"})
    demand(sum(len(each) for each in fields.values()) == 1, "not exactly one kind")
    kind = next(each for each in fields if fields[each])
    told = [two_blocks, two_votes, less_reported][kind - 1](chain, fields[kind][0])
    demand(bytes.fromhex(told["producer"]) in chain.ever, "nobody who has been a producer")
    demand(told["view"] <= 2**48, "a view out of range")
    for name, value in told.items():
        same = json.dumps(proof[name], sort_keys=True) == json.dumps(value, sort_keys=True)
        demand(same, f"{name} is not what the evidence says")
    return {name: told[name] for name in ("kind", "producer", "view", "height")}


def said(chain, what, key, ref, signature, content=None, **more):
    """One of the two, its signature checked; `ref` is view, height, id."""
    view, height, block_id = ref
    digest = chain.digest(what.encode(), content or reference(*ref))
    demand(verify_signature(key, digest, signature), "a signature is not its signer's")
    text = base64.urlsafe_b64encode(signature).rstrip(b"=").decode()
    return {"what": what, "view": view, "height": height, "id": block_id.hex(), "digest": digest.hex(), "signature": text} | more


def ref_of(data):
    fields = fields_of(data, VOTE)
    return number(fields[1]), number(fields[2]), only(fields[3], 32)


def vote_of(chain, key, data):
    fields = fields_of(data, {1: "bool", 2: "bytes", 3: "bytes"})
    what = "commit" if number(fields[1]) else "prepare"
    return said(chain, what, key, ref_of(only(fields[2])), only(fields[3], 64))


def two_blocks(chain, data):
    fields, headers, statements = fields_of(data, {1: "bytes", 2: "bytes"}), [], []
    for place in (1, 2):
        parts = fields_of(only(fields[place]), {1: "bytes", 2: "bytes"})
        header = Header(only(parts[1]))
        headers.append(header)
        ref = header.view, header.height, header.id
        statements.append(said(chain, "block", header.producer, ref, only(parts[2], 64), header.id))
    places = [(header.producer, header.view, header.height) for header in headers]
    demand(places[0] == places[1] and headers[0].id != headers[1].id, "two places, or one block")
    return accusation("twoBlocks", headers[0].producer, *statements)


def two_votes(chain, data):
    fields = fields_of(data, {1: "bytes", 2: "bytes", 3: "bytes", 4: "bytes"})
    key, path = only(fields[1], 32), [Header(each) for each in fields[4]]
    first, second = (vote_of(chain, key, only(fields[place])) for place in (2, 3))
    demand((first["what"], first["view"]) == (second["what"], second["view"]), "votes of two kinds or views")
    demand(len(path) <= 128, "too many headers")
    other = second["id"]
    if path or second["height"] != first["height"]:
        demand(path and path[0].id.hex() == second["id"] and path[-1].height == first["height"], "a path between others")
        for above, below in zip(path, path[1:]):
            demand(above.parent == below.id and below.height == above.height - 1, "headers do not connect")
        other = path[-1].id.hex()
    demand(other != first["id"], "votes on one branch")
    return accusation("twoVotes", key, first, second)


def less_reported(chain, data):
    fields = fields_of(data, {1: "bytes", 2: "bytes", 3: "bytes", 4: "bytes"})
    key, change = only(fields[1], 32), only(fields[3])
    first, parts = vote_of(chain, key, only(fields[2])), fields_of(change, {1: "number", 2: "bytes"})
    view, (reported, height, block_id) = number(parts[1]), ref_of(only(parts[2]))
    second = said(
        chain, "viewChange", key, (view, height, block_id), only(fields[4], 64), change, reportedView=reported
    )
    demand(first["what"] == "commit" and first["view"] < view, "no commit of a view before")
    demand((first["view"], first["height"]) > (reported, height), "the report is not less")
    return accusation("lessReported", key, first, second)


def accusation(kind, key, first, second):
    common = {"kind": kind, "producer": key.hex(), "view": first["view"], "height": first["height"]}
    return common | {"first": first, "second": second}


CHECKS = {
    "cairn-producer-evidence-1": check_producer,
    "cairn-fork-evidence-1": check_fork,
    "cairn-producers-proof-1": check_producers,
    "cairn-transaction-proof-1": check_transaction,
    "cairn-block-proof-1": check_block,
    "cairn-head-proof-1": check_head,
    "cairn-state-proof-1": check_state,
}


def check(chain, proof, formats=tuple(CHECKS)):
    name = proof.get("format") if isinstance(proof, dict) else None
    demand(isinstance(name, str) and name in formats, "no format that is known here")
    return CHECKS[name](chain, proof)


# What proven bytes say.

CHAINS_OWN = b"\0cairn/producers/1\0"
# Nodes give these reasons for bytes that they do not show as JSON.
UNDECODED = ("not in the application's format", "nested deeper than 100 levels", "a number is out of range")


def is_kv(chain):
    return chain.genesis["application"].get("name") == "kv"


def base64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def bytes_in(said):
    """Bytes as base64url, or as JavaScript writes a Uint8Array or a Buffer; None for anything else."""
    try:
        if isinstance(said, str):
            return Members({"bytes": said}, ["bytes"]).bytes("bytes")
        if isinstance(said, dict) and said.keys() == {"type", "data"} and said["type"] == "Buffer":
            return bytes(list(said["data"]))
        return bytes(said[str(at)] for at in range(len(said))) if isinstance(said, dict) else None
    except (Wrong, KeyError, TypeError, ValueError):
        return None


def attempt(read, *given):
    """What `read` makes of bytes; None if they are not of its kind."""
    try:
        return read(*given)
    except (Wrong, ValueError, IndexError, RecursionError, struct.error):
        return None


def json_in(data):
    value = json.loads(data.decode("utf-8-sig"), parse_float=number_in, parse_constant=number_in)
    demand(can_show(value), "nodes give such JSON as bytes")
    return value


def can_show(value, depth=0):
    if isinstance(value, (dict, list)):
        members = value.values() if isinstance(value, dict) else value
        return depth < 101 and all(can_show(each, depth + 1) for each in members)
    return not isinstance(value, (int, float)) or abs(value) <= sys.float_info.max


TRANSACTION = {1: "bytes", 2: "bytes", 3: "number", 4: "bytes", 5: "bytes", 6: "bytes"}


def content_in(transaction):
    """Author and operations of a transaction, or the change of the producers that it asks for."""
    fields = fields_of(transaction, TRANSACTION)
    payload = only(fields[1])
    content = {"author": fields[4][0].hex() if fields[4] else None, "payload": base64url(payload)}
    if payload.startswith(CHAINS_OWN):
        return content | {"producerChange": attempt(change_in, payload[len(CHAINS_OWN) :])}
    operations = attempt(kv_operations, payload) or attempt(json_in, payload)
    return content | {"operations": [operations] if isinstance(operations, dict) else operations}


def kv_operations(payload):
    operations = []
    for each in fields_of(payload, {1: "bytes"})[1]:
        kinds = fields_of(each, {1: "bytes", 2: "bytes", 3: "bytes"})
        kind = only([n for n in kinds if kinds[n]])
        shape = {1: {2: "bytes"}, 2: {}, 3: {2: "number", 3: "bytes", 4: "bool"}}[kind]
        parts = fields_of(only(kinds[kind]), {1: "bytes"} | shape)
        operation = {"key": text_of(only(parts[1]))}
        if kind == 3:
            operation["expectedVersion"] = "genesis" if parts[4] else number(parts[2])
        if kind != 2:
            operation["value"] = text_of(b"".join(parts[2 if kind == 1 else 3]))
        operations.append({["put", "delete", "compareAndSet"][kind - 1]: operation})
    return operations


def change_in(data):
    fields = fields_of(data, {1: "bytes", 2: "bytes", 3: "bool"})
    proposal, at, encoded = {n: [] for n in range(1, 12)}, 0, only(fields[1])
    while at < len(encoded):  # The engine may be a written 0, which `fields_of` refuses.
        tag, at = read_varint(encoded, at)
        value, at = read_varint(encoded, at)
        if tag & 7 == 2:
            value, at = encoded[at : at + value], at + value
        demand(tag in (0x0A, 0x10, 0x1A, 0x20, 0x28, 0x30, 0x38, 0x42, 0x48, 0x50, 0x5A), "an unknown field")
        proposal[tag >> 3].append(value)
    entries = [fields_of(each, {1: "bytes", 2: "bytes", 3: "bytes"}) for each in proposal[3]]
    producers = [
        {"key": only(each[1]).hex(), "name": b"".join(each[2]).decode(), "address": b"".join(each[3]).decode()}
        for each in entries
    ]
    change = {"base": only(proposal[1]).hex(), "changesBefore": number(proposal[2]), "producers": producers}
    change |= {name: number(proposal[n]) for n, name in ((4, "rulesVersion"), (5, "applicationVersion")) if proposal[n]}
    if proposal[6]:
        change["engine"] = dict(enumerate(ENGINES)).get(number(proposal[6]), "unknown")
    if proposal[7]:
        change["private"] = bool(number(proposal[7]))
    if proposal[8]:
        change["code"] = only(proposal[8]).hex()
    if proposal[11]:
        change["clauses"] = only(proposal[11]).decode()
    if proposal[10]:
        change["expiresAt"] = number(proposal[10])
    change |= {name: True for name, field in (("force", proposal[9]), ("confirms", fields[3])) if number(field)}
    return change | {"approvedBy": [only(fields_of(each, {1: "bytes", 2: "bytes"})[1]).hex() for each in fields[2]]}


def receipt_in(chain, receipt):
    """A receipt as nodes write it in JSON; base64url for bytes that are not known here."""
    failure = failure_in(receipt)
    if failure is not None:
        code, found, _ = failure["message"].partition(": ")
        own = {"applicationCode": code} if failure["code"] == "TRANSACTION_FAILED" and found and code else {}
        return {"ok": False} | failure | own
    if receipt.startswith(CHAINS_OWN):
        fields = fields_of(receipt[len(CHAINS_OWN) :], {1: "bool", 2: "bytes"})
        return {"ok": True} if fields[1] else {"ok": False, "code": b"".join(fields[2]).decode()}
    if not is_kv(chain):
        value = attempt(json_in, receipt)
        return value if isinstance(value, dict) and value.get("ok") is True else base64url(receipt)
    fields = fields_of(receipt, {1: "bool", 2: "number", 3: "number"})
    failed = {} if fields[1] else {"failedOperation": number(fields[3])}
    return {"ok": bool(fields[1]), "version": number(fields[2])} | failed


def encode_key(key):
    """A key of a collection, from its JSON."""
    if isinstance(key, list) and len(key) > 1 and not any(isinstance(each, list) for each in key):
        return b"".join(map(encode_key, key))
    if isinstance(key, bool):
        return b"\x27" if key else b"\x26"
    if isinstance(key, str):
        return b"\x02" + key.encode().replace(b"\0", b"\0\xff") + b"\0"
    if not isinstance(key, (int, float)):
        raise ValueError("no key")
    bits = int.from_bytes(struct.pack(">d", key or 0), "big")
    return b"\x21" + (bits ^ (2**64 - 1 if key < 0 else 2**63)).to_bytes(8, "big")


def decode_key(data):
    parts = []
    for part in re.findall(rb"\x02(?:[^\0]|\0\xff)*\0|\x21.{8}|[\x26\x27]", data, re.DOTALL):
        if part[0] == 0x02:
            parts.append(part[1:-1].replace(b"\0\xff", b"\0").decode())
        elif part[0] == 0x21:
            bits = int.from_bytes(part[1:], "big") ^ (2**63 if part[1] >= 0x80 else 2**64 - 1)
            parts.append(number_in(repr(struct.unpack(">d", bits.to_bytes(8, "big"))[0])))
        else:
            parts.append(part[0] == 0x27)
    key = parts[0] if len(parts) == 1 else parts
    demand(encode_key(key) == data, "no key of a collection")
    return key


def name_of(chain, key):
    """A key of the state as its application names it."""
    if is_kv(chain):
        return {"key": text_of(key)}
    collection, _, rest = key.partition(b"\0")
    decoded = attempt(lambda: {"collection": collection.decode(), "key": decode_key(rest)})
    return decoded or {"key": {"base64url": base64url(key)}}


# What a file says beside its proof, and what its reader asks.

UNPROVEN = object()
# A field of one kind of answer is wrong beside the proof of another kind.
FIELDS_OF_KINDS = """collection key value text version entries more next error evidence
id status index blockId transaction receipt failure headerBytes transactions""".split()


class Has(dict):
    """Stands for an object that has some of these fields, and perhaps others."""


def anything(_):
    return True


def never(_):
    return False


def same(said, proven):
    if isinstance(proven, bytes):
        return bytes_in(said) == proven
    if isinstance(proven, dict):
        return isinstance(said, dict) and said.keys() == proven.keys() and all(same(said[n], proven[n]) for n in said)
    if isinstance(proven, list):
        return isinstance(said, list) and len(said) == len(proven) and all(map(same, said, proven))
    if type(said) in (int, float) and type(proven) in (int, float):
        return float(str(said)) == float(str(proven))  # Nodes read all numbers as doubles.
    return type(said) is type(proven) and said == proven


def unproven_in(said, proven, path):
    """Demands that a field is what is proven, or passes a test. Returns the paths of the parts that nothing proves."""
    wrong = f"the file's {path} is not what its proof shows"
    if proven is UNPROVEN:
        return [path]
    if isinstance(proven, Has):
        demand(isinstance(said, dict), wrong)
        parts = [(said[name], proven.get(name, UNPROVEN), f"{path}.{name}" if path else name) for name in said]
    elif isinstance(proven, tuple):
        demand(isinstance(said, list) and len(said) == len(proven), wrong)
        parts = [(said[at], proven[at], f"{path}[{at}]") for at in range(len(said))]
    else:
        demand(proven(said) if callable(proven) else same(said, proven), wrong)
        parts = []
    return [found for part in parts for found in unproven_in(*part)]


def compare_fields(chain, file, proof, shown):
    block = proof.get("block", proof)
    rules = Has(dict.fromkeys(FIELDS_OF_KINDS, never), proof=anything, producers=anything)
    rules |= {name: shown[name] for name in ("height", "time", "certifiedHeight", "certifiedEngine")}
    rules["engine"] = shown["engine"] or UNPROVEN
    rules["claims"] = lambda said: isinstance(said, list) and signers_in(said) == shown["signers"]
    header = Header(bytes_in(block["header"])) if "header" in block else None
    if header is not None:
        rules["header"] = header_rules(header)
    if "transaction" in proof:
        rules |= transaction_rules(chain, file, proof, shown)
    elif "tree" in proof:
        rules |= state_rules(chain, file, proof, shown)
    elif header is not None:
        rules |= {"id": shown["id"], "headerBytes": header.data}
        rules["transactions"] = lambda said: isinstance(said, list) and root_of(said) == header.transaction_root
    return unproven_in(file, rules, "")


def signers_in(claims):
    return sorted({str(each.get("key")) if isinstance(each, dict) else "" for each in claims})


def root_of(transactions):
    """Root of the tree over a list of transactions (RFC 9162, section 2.1.1)."""
    if len(transactions) < 2:
        data = [bytes_in(each) for each in transactions]
        demand(None not in data, "the file's transactions are not bytes")
        return leaf_hash(data[0]) if data else sha256(b"")
    half = 1 << (len(transactions) - 1).bit_length() - 1
    return node_hash(root_of(transactions[:half]), root_of(transactions[half:]))


def header_rules(header):
    names = """height parent view producer time transactionRoot receiptRoot stateHash historyRoot irreversibleHeight
    configuration nextConfiguration closing entryHash proofHash billHash""".split()
    values = {name: getattr(header, re.sub("[A-Z]", lambda upper: "_" + upper[0].lower(), name)) for name in names}
    return Has({name: value.hex() if isinstance(value, bytes) else value for name, value in values.items()})


def transaction_rules(chain, file, proof, shown):
    demand("claims" not in file or "failure" in file or not shown["failure"], "the file leaves out the failure")
    transaction, receipt = bytes_in(proof["transaction"]), bytes_in(proof["receipt"])
    fields = fields_of(transaction, TRANSACTION)
    content = Has({name: shown.get(name) or never for name in ("payload", "author", "operations", "producerChange")})
    content |= {"bytes": transaction, "nonce": only(fields[2]).hex(), "expiresAt": number(fields[3])}
    if not shown.get("operations") and not shown.get("producerChange"):
        content["undecoded"] = lambda said: said in UNDECODED
    content["signature"] = (fields[5] + fields[6] + [never])[0]
    # Receipts of earlier releases have no `applicationCode`.
    forms = [shown["receipt"], *([{"ok": False} | shown["failure"]] if shown["failure"] else [])]
    decoded = lambda said: any(same(said, each) for each in forms)
    if not is_kv(chain):  # An application may have a JSON form of its own, which only its nodes know.
        decoded = UNPROVEN if isinstance(shown["receipt"], str) else decoded
        if not shown.get("operations") and not shown.get("producerChange"):
            content["operations"] = UNPROVEN
    rules = {name: shown[name] for name in ("id", "index", "blockId")}
    rules |= {"status": "irreversible", "failure": shown["failure"] or never}
    rules["transaction"] = content if bytes_in(file.get("transaction")) is None else transaction
    rules["receipt"] = decoded if bytes_in(file.get("receipt")) is None else receipt
    return rules


def state_rules(chain, file, proof, shown):
    entries = [(bytes_in(each["key"]), bytes_in(each["value"])) for each in proof["entries"]]
    last = entries[-1][0] if entries else None
    # A range of one key is also a page of one entry, which others follow.
    is_page = last is not None and bytes_in(proof.get("end")) == last + b"\0"
    more = [True, False] if shown.get("absent") is False else [is_page]
    rules = {"entries": tuple(entry_rules(chain, *each) for each in entries)}
    rules["more"] = lambda said: any(said is each for each in more)
    rules["next"] = lambda said: any(same(said, last if each else None) for each in more)
    if "absent" not in shown:
        return rules
    if entries:
        says_absent = ("key" in file or "height" in file) and "entries" not in file and "value" not in file
        demand(not says_absent, "the file's value is not what its proof shows")
        return rules | entry_rules(chain, *entries[0])
    key, height = json.dumps(shown["key"], ensure_ascii=False, separators=(",", ":")), shown["height"]
    when = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(shown["time"] // 1000)) + f".{shown['time'] % 1000:03}Z"
    messages = [f"it is proven that there is no key {key} after block {height} of {when}"]
    messages.append(f"there is no such key at height {height}")
    details = Has(height=height, proof=anything, producers=anything)
    rules["error"] = Has(code="KEY_NOT_FOUND", message=lambda said: said in messages, details=details)
    return rules | name_of(chain, bytes_in(proof["start"]))


def entry_rules(chain, key, value):
    rules = Has(dict.fromkeys(("collection", "text", "version"), never) | name_of(chain, key))
    if not is_kv(chain) or not key:
        decoded = attempt(lambda: [json_in(value)])
        encoded = {"base64url": base64url(value)}
        as_bytes = lambda said: said in [encoded, *(encoded | {"undecoded": each} for each in UNDECODED)]
        rules["value"] = decoded[0] if decoded else as_bytes
        return rules
    text = text_of(value[8:])
    rules |= {"value": value[8:], "version": int.from_bytes(value[:8], "big")}
    rules["text"] = text if isinstance(text, str) else never
    return rules


def behind_prefix(prefix):
    """The lowest key above all that begin with a prefix; None if there is none."""
    rest = prefix.rstrip(b"\xff")
    return rest[:-1] + bytes([rest[-1] + 1]) if rest else None


def demand_answer(chain, proof, shown, question):
    """A valid proof of something else is not an answer."""
    of_state = [question.key, question.prefix, question.collection] != [None] * 3
    of_block = [question.id, question.height, question.min_height, question.max_age] != [None] * 4
    demand("blockId" in shown or not (of_state or of_block), "the file has no proof of what was asked for")
    if question.id is not None:
        demand("transaction" in proof and shown["id"] == question.id.lower(), "the proof is not of this transaction")
    if of_state:
        fits = "tree" in proof and is_kv(chain) == (question.collection is None)
        start, ends = range_asked(question)
        fits = fits and bytes_in(proof["start"]) == start and bytes_in(proof.get("end")) in ends
        demand(fits, "the proof is not of the key or the range that was asked for")
    of_collection = [vars(question)[name] for name in ("index", "value", "from", "before", "time")] != [None] * 5
    demand(not of_collection, "the file is no proof of a collection")
    demand_block(shown, question)


def demand_block(shown, question):
    if question.height is not None:
        demand(shown["height"] == question.height, f"the proof is of block {shown['height']}")
    if question.min_height is not None:
        demand(shown["height"] >= question.min_height, f"block {shown['height']} is below the demanded height")
    if question.max_age is not None:
        demand(time.time() - shown["time"] / 1000 <= question.max_age, f"block {shown['height']} is too old")


def range_asked(question):
    """The start of the range of a question, and the ends that a whole answer may have."""
    text = (question.prefix or "").encode(errors="surrogateescape")
    if question.collection is None:
        if question.key is None:
            return text or b"\0", [behind_prefix(text)]
        key = question.key.encode(errors="surrogateescape")
        return key, [key + b"\0"]
    begin = question.collection.encode(errors="surrogateescape") + b"\0"
    if question.key is not None:
        return begin + question.key, [begin + question.key + b"\0"]
    start = begin + (b"\x02" + text if text else b"")
    return start, [start + b"\xff", behind_prefix(start)]


# Collections.

FILTERS = ("index", "value", "prefix", "from", "before")


def check_collection(genesis, given, head, pages, question):
    """Checks the lines of a proof of a collection, one at a time."""
    members = Members(head, "format selection producers block".split(), ["next", "versionTree"])
    own = chain_with(genesis, head["producers"])
    chain = longer(chain_with(genesis, given), own)
    demand(not is_kv(chain), "the built-in application has no collections")
    check(own, head["block"], ["cairn-block-proof-1"])
    shown, header = check(chain, head["block"]), header_in(head["block"])
    next_time = check(chain, head["next"], ["cairn-block-proof-1"])["time"] if "next" in head else None
    demand(next_time is None or header_in(head["next"]).parent == header.id, "next is not the block's child")
    selection = head["selection"]
    covered, last = bounds_of(selection)
    version = version_at(own, head["producers"], header)
    versions = tree_of(header, members.bytes("versionTree")) if "versionTree" in head else []
    migrating = version > 1 and (b"\0version", sha256(b"%d" % version)) not in versions
    demand(not (migrating and "index" in selection), "an index may be incomplete during a migration")

    asked = selection_asked(question)
    fits = question.id is None and question.key is None and (not asked or bounds_of(asked) == (covered, last))
    demand(fits, "the proof is not of the entries that were asked for")
    demand_block(shown, question)
    if question.time is not None:
        demand(header.time <= question.time < (next_time or 0), "the proof is not of the state at that time")

    count = 0
    for line in pages:
        page = Members(line, ["start", "end", "tree", "values"] + ["entryTree", "entryValues"] * ("index" in selection))
        start, end = page.bytes("start"), page.bytes("end")
        demand(covered == start < end <= last, "a page is missing, repeated or out of order")
        rows = range_in(tree_of(header, page.bytes("tree")), start, end)
        values = values_in(page, "values", [value_hash for _, value_hash in rows])
        if "index" in selection:
            demand(all(value.isdigit() for value in values), "a row of the index has no length")
            entries = dict(filter(None, tree_of(header, page.bytes("entryTree"))))
            keys = [key.partition(b"\0")[2][int(value) :] for (key, _), value in zip(rows, values)]
            values_in(page, "entryValues", [entries.get(selection["collection"].encode() + b"\0" + key) for key in keys])
        covered, count = end, count + len(rows)
    demand(covered == last, "the file is cut short: its last page is missing")
    about = {"selection": selection, "entries": count, "nextTime": next_time}
    return about | {"applicationVersion": version, "migrating": migrating} | shown


def values_in(page, name, hashes):
    values = [Members({name: each}, [name]).bytes(name) for each in page.list(name)]
    demand(len(values) <= 1000 and list(map(sha256, values)) == hashes, f"{name} are not those of the tree")
    return values


def version_at(chain, proofs, header):
    """The version of the application at a block. The old one stays in force while a joint set decides."""
    changes = zip(chain.changed, (change for proof in proofs for change in proof["changes"]))
    begun = [(configuration_hash(following), change) for (height, following), change in changes if height < header.height]
    if begun and begun[-1][0] != header.configuration:
        begun.pop()
    return (begun[-1][1] if begun else {}).get("applicationVersion", chain.genesis["application"].get("version", 1))


def bounds_of(selection):
    """The range of the state that has the selected entries, or their rows in an index."""
    members = Members(selection, ["collection"], FILTERS)
    names = [members.text(name) for name in ("collection", "index") if name in selection]
    demand(all(re.fullmatch(r"[A-Za-z][A-Za-z0-9_]*", name) for name in names), "no name of a collection or index")
    if "index" in selection or "value" in selection:
        demand(selection.keys() == {"collection", "index", "value"}, "an index needs a value, and allows no range")

    def encoded(name):
        if name not in selection:
            return b""
        parts = selection[name] if isinstance(selection[name], list) else [selection[name]]
        keys = [None if isinstance(part, list) or not can_show(part) else attempt(encode_key, part) for part in parts]
        demand(keys and all(keys), f"{name} is no key")
        return b"".join(keys)

    begin = ".".join(names).encode() + b"\0"
    within = begin + encoded("value") + encoded("prefix")[: -1 if isinstance(selection.get("prefix"), str) else None]
    start, end = max(within, begin + encoded("from")), min(within + b"\xff", begin + (encoded("before") or b"\xff"))
    demand(start < end, "no key can be in this range")
    return start, end


def selection_asked(question):
    asked = {name: vars(question)[name] for name in ("collection", *FILTERS)}
    asked["prefix"] = key_in(question.prefix) if (question.prefix or "").startswith(('"', "[")) else question.prefix or None
    return {name: value for name, value in asked.items() if value is not None}


def key_in(text):
    """An argument as JSON if it is JSON, and otherwise as text."""
    key = attempt(parse_json, text)
    return text if key is None or (type(key) in (int, float) and not is_exact(text)) else key


def is_exact(number):
    """Whether a double keeps the digits of this text. Other numbers, such as long ids, can only be keys as text."""
    value = float(number)
    if not can_show(value):
        return False
    digits = len(Decimal(number).as_tuple().digits)
    return Decimal(number) in (Decimal(repr(value)), Decimal(f"{value:.{digits - 1}e}"))


def time_in(text):
    """Milliseconds since the epoch. A time without a zone raises TypeError, which is wrong usage."""
    epoch = datetime.fromtimestamp(0, timezone.utc)
    return (datetime.fromisoformat(text.replace("Z", "+00:00")) - epoch) // timedelta(milliseconds=1)


# Test vectors.


def flipped(text, rng):
    """The proof's JSON with one bit of one character changed; None when that is not JSON, or means the same."""
    data = bytearray(text.encode())
    at = rng.randrange(len(data))
    data[at] ^= 1 << rng.randrange(7)
    try:
        value = json.loads(data.decode())
    except ValueError:
        return None
    return None if value == json.loads(text) else value


def chain_of(vectors, case):
    """As it is known before the case: a proof of producers changes it."""
    chain = Chain(vectors["genesis"][case["genesis"]])
    for proof in case.get("producers", []):
        check_producers(chain, proof)
    return chain


def run_vectors(vectors, flips):
    failures, flipped_count, rng = [], 0, random.Random(9162)
    for case in vectors["cases"]:
        try:
            shown = check(chain_of(vectors, case), case["proof"])
            if not case["valid"]:
                failures.append(f"{case['name']}: holds, and should not")
            elif any(shown[key] != value for key, value in case["shows"].items()):
                failures.append(f"{case['name']}: shows {shown} instead of {case['shows']}")
        except Wrong as error:
            if case["valid"]:
                failures.append(f"{case['name']}: {error}")
            continue
        text = json.dumps(case["proof"])
        for _ in range(flips):
            value = flipped(text, rng)
            if value is None:
                continue
            flipped_count += 1
            try:
                check(chain_of(vectors, case), value)
                failures.append(f"{case['name']}: holds with a bit flipped: {json.dumps(value)[:400]}")
            except Wrong:
                pass
    for case in vectors["signatures"]:
        key, message, signature = (bytes.fromhex(case[name]) for name in ("key", "message", "signature"))
        if verify_signature(key, message, signature) != ("fault" not in case):
            failures.append(f"signature, {case['name']}: judged wrongly")
    return failures, flipped_count


# Files as people save them.


def read_json(path):
    return next(read_values(path))


def parse_json(text, make_object=None):
    return json.loads(text, parse_float=number_in, parse_constant=number_in, object_pairs_hook=make_object)


def unique_members(pairs):
    """Refuses a repeated name, of which another reader could take the value that was not checked."""
    demand(len(dict(pairs)) == len(pairs), "a name is repeated")
    return dict(pairs)


def is_collection(value):
    return isinstance(value, dict) and value.get("format") == "cairn-collection-proof-1"


def read_values(path):
    """Yields the JSON value of a file, or each line of a proof of a collection.

    The text is UTF-8 or UTF-16, with or without a byte order mark. Whole numbers are the same in each spelling, as 1e3.
    """
    try:
        with sys.stdin.buffer if path == "-" else open(path, "rb") as file:
            text = io.TextIOWrapper(file, json.detect_encoding(file.peek(4)), "surrogatepass")
            lines = filter(str.strip, text)
            first = next(lines, "")
            head = attempt(parse_json, first)
            yield head if is_collection(head) else parse_json(first + text.read())
            parse_json(first, unique_members)
            for line in lines:
                page = attempt(parse_json, line, unique_members)
                demand(page is not None, "a line is not JSON, or repeats a name: the file is cut short or edited")
                yield page
    except (OSError, ValueError, RecursionError) as error:
        print(f"{path}: {error}", file=sys.stderr)
        sys.exit(3)


def number_in(text):
    if text in ("NaN", "Infinity", "-Infinity"):
        raise ValueError(f"{text} is not JSON")
    value = float(text)
    return int(value) if value.is_integer() else value


def content_of(file):
    """The proofs or pieces of evidence in a file, and the changes of the producers that it has beside them."""
    if not isinstance(file, dict):
        return [], []
    producers = file.get("producers", [])
    if file.get("format") in ("cairn-block-proof-1", "cairn-head-proof-1", "cairn-state-proof-1"):
        return [{name: file[name] for name in file if name != "producers"}], producers
    if "format" in file:
        return [file], []
    if "proof" not in file and isinstance(file.get("evidence"), list):
        return file["evidence"], producers
    answer = file
    for name in ("error", "details"):  # there a node proves that it has no such key
        answer = answer.get(name) if isinstance(answer, dict) else None
    for place in (file, answer):
        if isinstance(place, dict) and "proof" in place:
            return [place["proof"]], file.get("producers", place.get("producers", []))
    return [], producers


def changes_in(file):
    """Proofs of changes: a list as `cairn producers prove` prints it, a single one, or those beside a proof."""
    if not isinstance(file, dict):
        return file
    return [file] if file.get("format") == "cairn-producers-proof-1" else file.get("producers", [])


def chain_with(genesis, changes):
    chain = Chain(genesis)
    demand(isinstance(changes, list), "the changes of the producers are not a list of proofs")
    for each in changes:
        check(chain, each, ["cairn-producers-proof-1"])
    return chain


def longer(*chains):
    """A file may have later changes than those that were given, but no others."""
    known, most = sorted(chains, key=lambda chain: len(chain.changed))
    changes = [[(height, configuration_hash(following)) for height, following in each.changed] for each in (known, most)]
    demand(changes[1][: len(changes[0])] == changes[0], "the changes in the file contradict those of --producers")
    return most


def main():
    parser = argparse.ArgumentParser(description="Checks proofs of a Cairn chain (docs/design/proofs.md).")
    parser.add_argument("proof", nargs="?", help="a file with a proof or evidence in JSON, - for standard input")
    parser.add_argument("--genesis", help="the chain's genesis.json")
    parser.add_argument("--producers", action="append", default=[], help="proofs of the changes of the producer set")
    parser.add_argument("--id", help="demand a proof of this transaction")
    keys = parser.add_mutually_exclusive_group()
    keys.add_argument("--key", help="demand a proof of this key; with --collection it is JSON")
    keys.add_argument("--prefix", help="demand all entries whose keys begin with this text")
    parser.add_argument("--collection", help="of --key or --prefix; alone: demand all its entries")
    parser.add_argument("--index", help="of a proof of a collection: demand the entries with --value in this index")
    for name, what in (("value", "this value of --index"), ("from", "the keys from this one on"), ("before", "the keys below this one")):
        parser.add_argument(f"--{name}", type=key_in, help=f"of a proof of a collection: demand {what}")
    parser.add_argument("--time", type=time_in, help="of a proof of a collection: demand the state at this time, with its zone")
    parser.add_argument("--height", type=int, help="demand that the proven block has this height")
    parser.add_argument("--min-height", type=int, help="demand at least this height")
    parser.add_argument("--max-age", type=int, metavar="SECONDS", help="demand a block that is at most so old")
    parser.add_argument("--vectors", help="a file of test vectors, in place of one proof")
    parser.add_argument("--flips", type=int, default=60, help="bits flipped in each vector that holds (default: 60)")
    options = parser.parse_args()
    if options.vectors:
        vectors = read_json(options.vectors)
        failures, flips = run_vectors(vectors, options.flips)
        for failure in failures:
            print(failure)
        print(f"{len(vectors['cases'])} vectors, {len(vectors['signatures'])} signatures, {flips} flipped bits, {len(failures)} failures")
        return 1 if failures else 0
    if not options.proof or not options.genesis:
        parser.error("a proof and --genesis, or --vectors")
    if options.key is not None and options.collection is not None:
        try:
            options.key = encode_key(json.loads(options.key))
        except (ValueError, OverflowError):
            parser.error("""--key: a key of a collection is JSON, such as '"a"' or '["ann",2]'""")
    values = read_values(options.proof)
    genesis, file = read_json(options.genesis), next(values)
    given = [changes_in(read_json(each)) for each in options.producers]
    try:
        proofs, own = content_of(file)
        demand(proofs, "the file has no proof and no evidence")
        demand(all(isinstance(each, list) for each in given), "the changes of the producers are not a list of proofs")
        if is_collection(file):
            print(json.dumps(check_collection(genesis, sum(given, []), file, values, options)))
            return 0
        chain = longer(chain_with(genesis, sum(given, [])), chain_with(genesis, own))
        results = [check(chain, each) for each in proofs]
        for proof, shown in zip(proofs, results):
            if "blockId" in shown:
                shown["unproven"] = [] if "format" in file else compare_fields(chain, file, proof, shown)
            demand_answer(chain, proof, shown, options)
        for shown in results:
            print(json.dumps(shown))
        return 0
    except Wrong as error:
        print(f"not proven: {error}")
        return 1


if __name__ == "__main__":
    sys.exit(main())
