"""Opens a ticket in the project `tickets`, checks the proof of its transaction, and follows events.

Usage: python3 sign_and_prove.py URL TICKET TITLE
It needs the package cryptography, and genesis.json, ann.key and check_proof.py in the working directory.
Except under cairn dev, it needs a token that may write in CAIRN_TOKEN.
"""
import hashlib, json, os, secrets, subprocess, sys
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen
from cryptography.hazmat.primitives import serialization as keys

url, ticket, title = sys.argv[1:]
genesis = json.loads(Path("genesis.json").read_bytes())
canonical = json.dumps(genesis, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
chain_id = hashlib.sha256(canonical.encode()).hexdigest()
key = keys.load_pem_private_key(Path("ann.key").read_bytes(), None)
author = key.public_key().public_bytes(keys.Encoding.Raw, keys.PublicFormat.Raw).hex()
common = {"content-type": "application/json", "authorization": "Bearer " + os.environ.get("CAIRN_TOKEN", "")}

def request(path, body=None, headers={}):
    data = body and json.dumps(body).encode()
    try:
        return urlopen(Request(url + path, data, {**common, **headers}))
    except HTTPError as error:
        if (failure := json.load(error)["error"]).get("applicationCode") != "IDEMPOTENCY_KEY_USED":
            sys.exit(failure["message"])

# Sign and submit. The key makes a second run safe, and its query names the transaction that has used it.
operations = json.dumps([{"open": {"id": ticket, "title": title}}, {"cairn.idempotencyKey": ticket}])
nonce, expires_at = secrets.token_hex(16), int(request("/v1/status").headers["cairn-time"]) + 30_000
text = "\n".join(["cairn/1/transactionText", chain_id, author, nonce, str(expires_at), operations])
signature = key.sign(hashlib.sha256(text.encode()).digest()).hex()
body = dict(operations=operations, author=author, nonce=nonce, expiresAt=expires_at, signature=signature)
request("/v1/transactions?wait=irreversible", body)
done = json.load(request("/v1/query/cairn.idempotencyKey", dict(author=author, key=ticket)))["result"]

# Check the proof against the genesis, and that it shows what was sent.
answer = request(f"/v1/transactions/{done['id']}?proof=true").read()
check = [sys.executable, "check_proof.py", "--genesis", "genesis.json", "--id", done["id"], "-"]
proven = json.loads(subprocess.run(check, input=answer, stdout=subprocess.PIPE, check=True).stdout)
if (proven["author"], proven["operations"], proven["receipt"]["ok"]) != (author, json.loads(operations), True):
    sys.exit("the proof shows something else")
print("proven in block", proven["height"])

# Follow events. An id with @ comes after each block, and is the cursor from which the next run resumes.
cursor = Path("cursor.txt")
resume = {"last-event-id": cursor.read_text()} if cursor.exists() else {}
for line in request("/v1/stream?from=1&topic=opened", headers=resume):
    field, _, value = line.decode().strip().partition(": ")
    if field == "data":
        for receipt in json.loads(value)["receipts"]:
            print(*map(json.dumps, receipt["events"]), sep="\n")
    elif field == "id" and "@" in value:
        cursor.write_text(value)
        if int(value.split("@")[0]) >= proven["height"]:
            break  # A service goes on, and connects again if the stream ends.
