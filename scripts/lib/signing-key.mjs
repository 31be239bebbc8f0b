// Signs release files with GnuPG. The key is imported into a temporary keyring, so the user's own keyring is not used,
// and neither the key nor its passphrase appears in the arguments of a process.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { capture, runOrThrow } from './exec.mjs';
import { SetupProblem } from './problem.mjs';

const signOptions = {
  inline: ['--clearsign'],
  detached: ['--detach-sign', '--armor'],
  binary: ['--detach-sign'],
};

/** Creates a key without a passphrase, for tests. Both of its parts are ASCII-armored. */
export function createTemporaryKey() {
  return withKeyring('', async ({ gpg }) => {
    await gpg('--quick-generate-key', 'Quorate test key', 'ed25519', 'sign', 'never');
    return { secretKey: await gpg('--armor', '--export-secret-keys'), publicKey: await gpg('--armor', '--export') };
  });
}

/**
 * Verifies that a key can sign, and returns its ASCII-armored public key.
 *
 * @param {import('./signing-key.d.mts').SigningKey} key
 * @throws {SetupProblem} unless the key is exactly one secret key that can sign with the given passphrase
 */
export function exportPublicKey(key) {
  return withKey(key, async ({ gpg, home }) => {
    writeFileSync(join(home, 'test'), '');
    await gpg('--detach-sign', join(home, 'test'));
    return gpg('--armor', '--export');
  });
}

/**
 * Writes the signature of `file` to `output`. The format `inline` includes the text of the file.
 *
 * @param {import('./signing-key.d.mts').SigningKey} key
 * @param {{ file: string, output: string, format: keyof typeof signOptions }} options
 */
export async function signFile(key, { file, output, format }) {
  await withKey(key, ({ gpg }) =>
    gpg('--yes', '--digest-algo=SHA512', '--output', output, ...signOptions[format], file),
  );
}

function withKey({ secretKey, passphrase = '' }, work) {
  return withKeyring(passphrase, async ({ gpg, home }) => {
    const file = join(home, 'key');
    writeFileSync(file, secretKey, { mode: 0o600 });
    // GnuPG quotes the lines that it cannot parse, so its message could contain a part of the key.
    await gpg('--import', file).catch(() => {});
    const count = (await gpg('--with-colons', '--list-secret-keys')).match(/^sec:/gm)?.length ?? 0;
    if (count !== 1)
      throw new SetupProblem(`the signing key must be one secret OpenPGP key, but ${count} were found`, {
        detail: 'Export the key with "gpg --armor --export-secret-keys FINGERPRINT".',
      });
    return work({ gpg, home });
  });
}

async function withKeyring(passphrase, work) {
  // The path must be short, because it contains the socket of GnuPG's agent.
  const home = mkdtempSync(join(tmpdir(), 'quorate-gpg-'));
  const options = ['--batch', '--quiet', '--pinentry-mode=loopback', `--passphrase-file=${join(home, 'passphrase')}`];
  const gpg = (...args) => runOrThrow('gpg', [`--homedir=${home}`, ...options, ...args], { action: 'gpg' });
  try {
    writeFileSync(join(home, 'passphrase'), `${passphrase}\n`, { mode: 0o600 });
    return await work({ gpg, home });
  } finally {
    await capture('gpgconf', ['--homedir', home, '--kill', 'all']);
    rmSync(home, { recursive: true, force: true });
  }
}
