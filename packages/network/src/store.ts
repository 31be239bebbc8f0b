/** Stores the node's WireGuard key and the last desired state, so that the networks return after a reboot. */
import { generateKeyPairSync } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { HostFingerprintSchema, isDifferentHost, readHostFingerprint } from '@quorate/host/host-fingerprint';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Logger } from '@quorate/kit/logger';
import { z } from 'zod';
import { type DesiredState, DesiredStateSchema } from './protocol';

export const STATE_FILE = 'state.json';
const KEY_BYTES = 32;
const KeySchema = z.base64().length(44);
const IdentitySchema = z.object({
  v: z.literal(1),
  privateKey: KeySchema,
  publicKey: KeySchema,
  host: HostFingerprintSchema.nullable(),
});
const StoredStateSchema = z.object({ v: z.literal(1), state: DesiredStateSchema });

/** Opens the state directory. A copy of the disk on another host gets a new key, so it cannot act as the original. */
export const openStore = async (dir: string, logger: Logger) => {
  await mkdir(dir, { recursive: true, mode: 0o700 });
  const read = async <Schema extends z.ZodType>(file: string, schema: Schema): Promise<z.output<Schema> | null> => {
    const text = await readFileIfExists(file);
    try {
      return text === null ? null : schema.parse(JSON.parse(text));
    } catch {
      // The error is not logged, because it can quote the private key.
      logger.warn({ file }, 'ignoring an unreadable file');
      return null;
    }
  };
  const identityFile = join(dir, 'identity.json');
  const stateFile = join(dir, STATE_FILE);
  const host = await readHostFingerprint();
  let identity = await read(identityFile, IdentitySchema);
  if (identity === null || (identity.host !== null && host !== null && isDifferentHost(identity.host, host))) {
    identity = { v: 1, ...generateKeys(), host };
    await removeFile(stateFile);
    await writeFileAtomic(identityFile, JSON.stringify(identity));
  }
  let savedText = '';
  return {
    identity,
    initialState: (await read(stateFile, StoredStateSchema))?.state ?? null,
    /** Never rejects, because a full disk must not keep a rule from being enforced. */
    save: async (state: DesiredState): Promise<void> => {
      const text = JSON.stringify({ v: 1, state });
      try {
        if (text !== savedText) await writeFileAtomic(stateFile, text);
        savedText = text;
      } catch (error) {
        logger.warn({ error }, 'failed to store the network state');
        savedText = '';
        // A restarted service would otherwise restore outdated rules and delete the TAP devices of newer VMs.
        await removeFile(stateFile).catch(() => undefined);
      }
    },
  };
};

/** WireGuard uses raw X25519 keys, which are the last bytes of the DER encodings. */
const generateKeys = () => {
  const { privateKey, publicKey } = generateKeyPairSync('x25519');
  return {
    privateKey: privateKey.export({ type: 'pkcs8', format: 'der' }).subarray(-KEY_BYTES).toString('base64'),
    publicKey: publicKey.export({ type: 'spki', format: 'der' }).subarray(-KEY_BYTES).toString('base64'),
  };
};
