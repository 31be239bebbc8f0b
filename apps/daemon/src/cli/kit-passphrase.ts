// Reads a recovery kit and its passphrase for `quorated restore` and `quorated recovery-kit open`.

import { type ExistingSecret, openWithSecret, readExistingSecret } from '@quorate/core/access/existing-secret';
import type { RecoveryKitContent } from '@quorate/core/cluster-restore/recovery/kit';
import { AppError } from '@quorate/core/errors/app-error';
import { readUserBytes, readUserText } from '@quorate/kit/user-file';
import { decryptKit, parseKit } from '@quorate/pki/recovery-kit';
import type { Command } from 'commander';
import { promptSecret, readInputBytes } from './read-password';

export type PassphraseOptions = { readonly passphraseFile?: string; readonly passphraseStdin?: boolean };

export const withPassphraseOptions = (command: Command): Command =>
  command
    .option('--passphrase-file <file>', 'read the recovery kit passphrase from the first line of this file')
    .option('--passphrase-stdin', 'read the recovery kit passphrase from standard input (default: prompt for it)');

/**
 * Reads and decrypts a recovery kit file.
 * @throws AppError `INVALID_INPUT`, `RECOVERY_KIT_UNREADABLE`, or `RECOVERY_KIT_REFUSED` if decryption fails.
 */
export const decryptKitFile = async (file: string, options: PassphraseOptions): Promise<RecoveryKitContent> => {
  const encrypted = await parseKit(await readUserText(file, { source: `the recovery kit ${file}` }), file);
  const secret = await readPassphrase(file, options);
  return openWithSecret(secret, 'RECOVERY_KIT_REFUSED', (passphrase) => decryptKit(encrypted, passphrase));
};

const readPassphrase = async (
  file: string,
  { passphraseFile, passphraseStdin }: PassphraseOptions,
): Promise<ExistingSecret> => {
  if (passphraseFile !== undefined && passphraseStdin)
    throw new AppError('INVALID_INPUT', {
      message: '--passphrase-file and --passphrase-stdin cannot be used together',
    });
  if (passphraseFile !== undefined) {
    const source = `the passphrase file ${passphraseFile}`;
    return readFirstLine(await readUserBytes(passphraseFile, { source }), source);
  }
  if (passphraseStdin) return readFirstLine(await readInputBytes(), 'standard input');
  if (process.stdin.isTTY !== true)
    throw new AppError('INVALID_INPUT', {
      message: 'cannot prompt for the passphrase without a terminal',
      hint: 'Use --passphrase-file or --passphrase-stdin.',
    });
  return { readings: [await promptSecret(`Passphrase for ${file}: `)] };
};

const readFirstLine = (bytes: Buffer, source: string): ExistingSecret => {
  const secret = readExistingSecret(bytes, source);
  if (secret.readings.length > 0) return secret;
  throw new AppError('INVALID_INPUT', { message: `the first line of ${source} is empty` });
};
