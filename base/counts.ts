/** Adds `amount` to the count of a key, and deletes the key if its count becomes 0. */
export function addCount<K>(counts: Map<K, number>, key: K, amount: number): void {
  const count = (counts.get(key) ?? 0) + amount;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}
