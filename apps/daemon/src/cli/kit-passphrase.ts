// Reads a recovery kit and its passphrase for `quorated restore` and `quorated recovery-kit open`.

import { readFile } from 'node:fs/promises';
import type { RecoveryKitContent } from '@quorate/core/cluster-backups/recovery/kit';
import { AppError } from '@quorate/core/errors/app-error';
import { decryptKit, parseKit } from '@quorate/pki/recovery-kit';
import type { Command } from 'commander';
import { promptSecret, readPasswordFromInput } from './read-password';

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
  const encrypted = await parseKit(await readInputFile(file, 'the recovery kit'), file);
  return decryptKit(encrypted, await readPassphrase(file, options));
};

const readPassphrase = async (
  file: string,
  { passphraseFile, passphraseStdin }: PassphraseOptions,
): Promise<string> => {
  if (passphraseFile !== undefined && passphraseStdin)
    throw new AppError('INVALID_INPUT', {
      message: '--passphrase-file and --passphrase-stdin cannot be used together',
    });
  if (passphraseFile !== undefined)
    return firstLine(await readInputFile(passphraseFile, 'the passphrase'), passphraseFile);
  if (passphraseStdin) return readPasswordFromInput();
  if (process.stdin.isTTY !== true)
    throw new AppError('INVALID_INPUT', {
      message: 'cannot prompt for the passphrase without a terminal',
      hint: 'Use --passphrase-file or --passphrase-stdin.',
    });
  return promptSecret(`Passphrase for ${file}: `);
};

const firstLine = (text: string, file: string): string => {
  const [line = ''] = text.split(/\r?\n/);
  if (line === '')
    throw new AppError('INVALID_INPUT', { message: `the first line of the passphrase file ${file} is empty` });
  return line;
};

const readInputFile = (file: string, description: string): Promise<string> =>
  readFile(file, 'utf8').catch((cause: unknown) => {
    throw new AppError('INVALID_INPUT', { message: `cannot read ${description} from ${file}`, cause });
  });
