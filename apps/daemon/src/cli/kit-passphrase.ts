import { readFile } from 'node:fs/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { KIT_LIMIT_BYTES, type RecoveryKit, type RecoveryKitContent } from '@quorate/core/recovery/kit';
import { openKit, parseKit } from '@quorate/pki/recovery-kit';
import type { Command } from 'commander';
import { askOnce, readPasswordFromInput } from './read-password';

export type PassphraseOptions = { readonly passphraseFile?: string; readonly passphraseStdin?: boolean };
export type OpenedKit = { readonly kit: RecoveryKit; readonly content: RecoveryKitContent };

export const withPassphrase = (command: Command): Command =>
  command
    .option('--passphrase-file <file>', 'read the recovery kit passphrase from the first line of this file')
    .option('--passphrase-stdin', 'read the recovery kit passphrase from standard input (default: prompt for it)');

/** Reads the file and opens it. Throws INVALID_INPUT, RECOVERY_KIT_UNREADABLE, RECOVERY_KIT_REFUSED. */
export const openKitFile = async (file: string, options: PassphraseOptions): Promise<OpenedKit> => {
  const text = await readNamed(file, 'the recovery kit');
  const kit = parseKit(text.slice(0, KIT_LIMIT_BYTES + 1), file);
  return { kit, content: await openKit(kit, await passphraseOf(file, options)) };
};

const passphraseOf = async (file: string, { passphraseFile, passphraseStdin }: PassphraseOptions): Promise<string> => {
  if (passphraseFile !== undefined && passphraseStdin)
    throw new AppError('INVALID_INPUT', {
      message: '--passphrase-file and --passphrase-stdin cannot be used together',
    });
  if (passphraseFile !== undefined) return firstLine(await readNamed(passphraseFile, 'the passphrase'), passphraseFile);
  if (passphraseStdin) return readPasswordFromInput();
  if (process.stdin.isTTY !== true)
    throw new AppError('INVALID_INPUT', {
      message: 'cannot prompt for the passphrase without a terminal',
      hint: 'Use --passphrase-file or --passphrase-stdin.',
    });
  return askOnce(`Passphrase for ${file}: `);
};

const firstLine = (text: string, file: string): string => {
  const [line = ''] = text.split(/\r?\n/);
  if (line === '')
    throw new AppError('INVALID_INPUT', { message: `the first line of the passphrase file ${file} is empty` });
  return line;
};

const readNamed = (file: string, what: string): Promise<string> =>
  readFile(file, 'utf8').catch((cause: unknown) => {
    throw new AppError('INVALID_INPUT', { message: `cannot read ${what} from ${file}`, cause });
  });
