/** Stores the node's WireGuard key and its last settings, so that the networks return after a reboot. */
import { generateKeyPairSync } from 'node:crypto';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { HostFingerprintSchema, isDifferentHost, readHostFingerprint } from '@quorate/host/host-fingerprint';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { warnAndContinue } from '@quorate/kit/failure-log';
import type { Logger } from '@quorate/kit/logger';
import * as z from 'zod';
import { type NodeSettings, NodeSettingsSchema } from './protocol';
import { openStateCopies } from './state/copies';

const SETTINGS_FILE = 'settings.json';
const NETWORKS_DIR = 'networks';
const KEY_BYTES = 32;
const KeySchema = z.base64().length(44);
// @stored network/identity.json
export const IdentitySchema = z.object({
  v: z.literal(1),
  privateKey: KeySchema,
  publicKey: KeySchema,
  host: HostFingerprintSchema.nullable(),
});
// @stored network/settings.json
export const StoredSettingsSchema = z.object({ v: z.literal(1), settings: NodeSettingsSchema });

/** Deletes the settings and the states of all networks, but not the key. */
export const removeStoredState = async (dir: string): Promise<void> => {
  await removeFile(join(dir, SETTINGS_FILE));
  await rm(join(dir, NETWORKS_DIR), { recursive: true, force: true });
};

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
  const settingsFile = join(dir, SETTINGS_FILE);
  const host = await readHostFingerprint();
  let identity = await read(identityFile, IdentitySchema);
  if (identity === null || (identity.host !== null && host !== null && isDifferentHost(identity.host, host))) {
    identity = { v: 1, ...generateKeys(), host };
    await removeStoredState(dir);
    await writeFileAtomic(identityFile, JSON.stringify(identity));
  }
  return {
    identity,
    copies: await openStateCopies(join(dir, NETWORKS_DIR), logger),
    initialSettings: (await read(settingsFile, StoredSettingsSchema))?.settings ?? null,
    /** Never rejects, because a full disk must not keep a rule from being enforced. */
    saveSettings: (settings: NodeSettings): Promise<void> =>
      writeFileAtomic(settingsFile, JSON.stringify({ v: 1, settings })).catch(async (error: unknown) => {
        logger.warn({ error }, 'failed to store the network settings');
        // A restarted service would otherwise delete the TAP devices of newer VMs.
        await removeFile(settingsFile).catch(warnAndContinue(logger, 'failed to delete the outdated network settings'));
      }),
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
