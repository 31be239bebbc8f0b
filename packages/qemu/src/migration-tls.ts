/** Gives a running QEMU process the pre-shared key for one migration attempt. Source: QEMU's docs/system/tls. */
import { chmodSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Qmp } from './qmp';

/** The ID of the QEMU object that holds the key. */
export const MIGRATION_TLS_ID = 'migration-tls';

const KEY_DIR = 'migration-tls';
/** With a pre-shared key, GnuTLS would choose ChaCha20, which is much slower than AES with hardware support. */
const PRIORITY = 'NORMAL:-VERS-ALL:+VERS-TLS1.3:-CIPHER-ALL:+AES-128-GCM';
/** The group ffdhe2048 of RFC 7919. Without this file, QEMU spends up to a second on generating parameters. */
const DH_PARAMETERS = `-----BEGIN DH PARAMETERS-----
MIIBCAKCAQEA//////////+t+FRYortKmq/cViAnPTzx2LnFg84tNpWp4TZBFGQz
+8yTnc4kmz75fS/jY2MMddj2gbICrsRhetPfHtXV/WVhJDP1H18GbtCFY2VVPe0a
87VXE15/V8k1mE8McODmi3fipona8+/och3xWKE2rec1MKzKT0g6eXq8CrGCsyT7
YdEIqUuyyOP7uWrat2DX9GgdT0Kj3jlN9K5W7edjcrsZCwenyO4KbXCeAvzhzffi
7MA0BM0oNC9hkXL+nOmFg/+OTxIy7vKBg8P+OxtMb61zO7X8vC7CIAXFjvGDfRaD
ssbzSibBsu/6iGtCOGEoXJf//////////wIBAg==
-----END DH PARAMETERS-----
`;

/** `dir` is the VM's directory, and `key` is hexadecimal. The target of the migration is the server. */
type MigrationKey = { readonly dir: string; readonly key: string; readonly endpoint: 'client' | 'server' };

/** Writes the key to the VM's directory and loads it into QEMU. A server reads the file again for each connection. */
export const loadMigrationKey = async (qmp: Qmp, { dir, key, endpoint }: MigrationKey): Promise<void> => {
  const keyDir = join(dir, KEY_DIR);
  mkdirSync(keyDir, { recursive: true });
  // QEMU runs as another user, and the agent may not change the owner of a file. Other users cannot reach these files,
  // because the agent's directory has mode 0700. QEMU reaches them through its working directory.
  chmodSync(keyDir, 0o755);
  for (const [name, text] of Object.entries({ 'keys.psk': `qemu:${key}\n`, 'dh-params.pem': DH_PARAMETERS })) {
    writeFileSync(join(keyDir, name), text);
    chmodSync(join(keyDir, name), 0o644);
  }
  // An agent that died during an earlier attempt has left its key in QEMU.
  await unloadMigrationKey(qmp);
  const properties = { endpoint, dir: KEY_DIR, priority: PRIORITY };
  await qmp.run('object-add', { 'qom-type': 'tls-creds-psk', id: MIGRATION_TLS_ID, ...properties });
};

/** Removes the key from QEMU, if QEMU has one. */
export const unloadMigrationKey = async (qmp: Qmp): Promise<void> =>
  void (await qmp.run('object-del', { id: MIGRATION_TLS_ID }).catch(() => undefined));

/** Deletes the key from a VM's directory, if it exists. */
export const deleteMigrationKeyFile = (dir: string): void =>
  rmSync(join(dir, KEY_DIR), { recursive: true, force: true });
