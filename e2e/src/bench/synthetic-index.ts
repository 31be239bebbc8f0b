/** Makes a restic repository look as if it held the data of many other VMs. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, truncateSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { computeId, toKey } from '@quorate/restic/crypto';
import { encodeJson } from '@quorate/restic/repository';
import * as z from 'zod';

type Target = { readonly repository: string; readonly restic: (...args: string[]) => Promise<string> };

/** These values describe what a backup of data that compresses to half of its size writes. */
const CHUNK_BYTES = 2 ** 18;
const STORED_BYTES = CHUNK_BYTES / 2;
const BLOBS_PER_PACK = 64;
const PACKS_PER_INDEX = 128;
/** A pack's header has 36 bytes, and 41 more for each compressed blob. */
const PACK_BYTES = BLOBS_PER_PACK * (STORED_BYTES + 41) + 36;
const MasterKeySchema = z.object({ encrypt: z.string(), mac: z.object({ k: z.string(), r: z.string() }) });
const ID_BYTES = 32;

const createPack = () => {
  // One call for all IDs is several times faster than one call for each.
  const random = randomBytes((BLOBS_PER_PACK + 1) * ID_BYTES);
  const getId = (index: number): string => random.toString('hex', index * ID_BYTES, (index + 1) * ID_BYTES);
  const createBlob = (_: unknown, index: number) => ({
    id: getId(index),
    type: 'data',
    offset: index * STORED_BYTES,
    length: STORED_BYTES,
    uncompressed_length: CHUNK_BYTES,
  });
  return { id: getId(BLOBS_PER_PACK), blobs: Array.from({ length: BLOBS_PER_PACK }, createBlob) };
};

/** Adds index files for `dataBytes` of disk data. Their packs are sparse files of the right size, without content. */
export const writeSyntheticIndex = async ({ repository, restic }: Target, dataBytes: number): Promise<void> => {
  const { encrypt, mac } = MasterKeySchema.parse(JSON.parse(await restic('cat', 'masterkey')));
  const key = toKey(Buffer.concat([encrypt, mac.k, mac.r].map((text) => Buffer.from(text, 'base64'))));
  for (let bytes = 0; bytes < dataBytes; bytes += PACKS_PER_INDEX * BLOBS_PER_PACK * CHUNK_BYTES) {
    const packs = Array.from({ length: PACKS_PER_INDEX }, createPack);
    for (const { id } of packs) {
      const file = path.join(repository, 'data', id.slice(0, 2), id);
      mkdirSync(path.dirname(file), { recursive: true });
      writeFileSync(file, '');
      truncateSync(file, PACK_BYTES);
    }
    const content = await encodeJson(key, { packs });
    writeFileSync(path.join(repository, 'index', computeId(content)), content);
  }
};
