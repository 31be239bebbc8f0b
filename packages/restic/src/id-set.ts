/**
 * A set of blob IDs that is stored outside the JavaScript heap, in 43 to 86 bytes per ID. A repository has up to four
 * million blobs per TiB, and a built-in Set is limited to about 16 million entries.
 */

const ID_WORDS = 8;
/** The set consists of many hash tables, so that growing one of them blocks the event loop only briefly. */
const TABLE_COUNT = 256;
const MAX_LOAD = 0.75;
/** No content is known to have this hash, so it marks an empty slot. */
const EMPTY = new Uint32Array(ID_WORDS);

type Table = { slots: Uint32Array; count: number };

/** Creates an empty set. Every ID must have 64 hexadecimal digits. */
export const createIdSet = () => {
  const tables: Table[] = [];
  const message = new Uint32Array(ID_WORDS);
  const bytes = Buffer.from(message.buffer);
  const locate = (id: string) => {
    bytes.write(id, 'hex');
    const number = (message[1] ?? 0) % TABLE_COUNT;
    const table = tables[number] ?? { slots: new Uint32Array(16 * ID_WORDS), count: 0 };
    tables[number] = table;
    const offset = findSlot(table.slots, message);
    return { table, offset, isPresent: !matches(table.slots, offset, EMPTY) };
  };
  return {
    has: (id: string): boolean => locate(id).isPresent,
    add: (id: string): void => {
      const { table, offset, isPresent } = locate(id);
      if (isPresent) return;
      table.slots.set(message, offset);
      table.count += 1;
      if (table.count * ID_WORDS > table.slots.length * MAX_LOAD) table.slots = grow(table.slots);
    },
  };
};

const matches = (slots: Uint32Array, offset: number, id: Uint32Array): boolean => {
  for (let word = 0; word < ID_WORDS; word += 1) if (slots[offset + word] !== id[word]) return false;
  return true;
};

/** Returns the offset of the ID, or of the empty slot for it, by linear probing. */
const findSlot = (slots: Uint32Array, id: Uint32Array): number => {
  let offset = ((id[0] ?? 0) * ID_WORDS) % slots.length;
  while (!matches(slots, offset, id) && !matches(slots, offset, EMPTY)) offset = (offset + ID_WORDS) % slots.length;
  return offset;
};

const grow = (slots: Uint32Array): Uint32Array => {
  const larger = new Uint32Array(2 * slots.length);
  for (let offset = 0; offset < slots.length; offset += ID_WORDS) {
    if (matches(slots, offset, EMPTY)) continue;
    const id = slots.subarray(offset, offset + ID_WORDS);
    larger.set(id, findSlot(larger, id));
  }
  return larger;
};
