/** `quorate vm cloud-init set`, and the cloud-init options that it shares with `quorate vm create`. */

import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { MAX_USER_DATA_BYTES, SetCloudInitInputSchema } from '@quorate/core/api/cloud-init';
import { AppError } from '@quorate/core/errors/app-error';
import { decodeText } from '@quorate/core/text/user-text';
import { findKeyProblem, splitKeyLines } from '@quorate/core/vms/authorized-keys';
import type { Command } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { defineCommandGroup, readSecretLines, validateInput } from './command';
import { defineVmTaskCommand, runTask, type TaskOptions } from './vm-task';

/** The values of the cloud-init options. A `--no-` option sets its value to false. */
export type CloudInitOptions = {
  readonly user?: string;
  readonly passwordStdin?: boolean;
  readonly sshKey?: readonly string[];
  readonly savedKeys?: boolean;
  readonly userData?: string | false;
  readonly networkConfig?: string | false;
  readonly allowInvalid?: boolean;
};

const collect = (value: string, before: readonly string[] = []): readonly string[] => [...before, value];

const withSharedOptions = (command: Command): Command =>
  command
    .option('--password-stdin', "read the guest user's password from standard input")
    .option(
      '--ssh-key <file>',
      'file with SSH public keys for the guest user, or one public key; can be repeated',
      collect,
    )
    .option(
      '--user-data <file>',
      'file with user data in any format, such as cloud-config, a script, gzip, Ignition or Talos',
    )
    .option('--network-config <file>', 'file with a cloud-init network configuration of version 1 or 2')
    .option('--allow-invalid', 'accept a system account as the user, and documents that fail the checks');

export const withCloudInitOptions = (command: Command): Command =>
  withSharedOptions(command.option('--user <name>', "name of the guest user (default: the image's default user)"))
    .option('--saved-keys', 'add your saved SSH keys (default: only without --ssh-key)')
    .option('--no-saved-keys', 'do not add your saved SSH keys');

/**
 * Reads the files that the options name. Returns undefined if no cloud-init option was specified.
 * @throws AppError `INVALID_INPUT` if a file cannot be read, is too large, or has an invalid key.
 */
export const readCloudInit = async (session: Session, options: CloudInitOptions) => {
  const { user, passwordStdin, sshKey, savedKeys, userData, networkConfig, allowInvalid } = options;
  const [password] = passwordStdin ? await readSecretLines(session, ['password']) : [];
  const cloudInit = {
    user,
    password,
    sshKeys: sshKey && (await Promise.all(sshKey.map(readSshKeys))).flat(),
    useSavedKeys: savedKeys,
    userDataBase64: typeof userData === 'string' ? await readUserData(userData, options) : undefined,
    networkConfig: typeof networkConfig === 'string' ? await readText(networkConfig) : undefined,
    allowInvalid,
  };
  return Object.values(cloudInit).some((value) => value !== undefined) ? cloudInit : undefined;
};

/**
 * Returns the lines of a key file. The argument can also be a key. A private key is rejected before it leaves the host.
 * @throws AppError `INVALID_INPUT`.
 */
export const readSshKeys = async (fileOrKey: string): Promise<string[]> => {
  const isKey = /\sAAAA|^-----|^PuTTY-/.test(fileOrKey);
  const text = isKey ? fileOrKey : await readText(fileOrKey);
  const problem = findKeyProblem(text);
  if (problem === null) return splitKeyLines(text);
  throw new AppError('INVALID_INPUT', { message: `${isKey ? 'the SSH key' : `the file ${fileOrKey}`} ${problem}` });
};

/** A byte order mark, or an ASCII character with its null byte. The pattern is for text in Latin-1. */
const UTF_16_START = /^(\xff\xfe|\xfe\xff|.?\0)/s;

/** Returns the file in Base64. Text in another encoding is rejected like any other file, with the way to convert it. */
const readUserData = async (file: string, { allowInvalid }: CloudInitOptions): Promise<string> => {
  const bytes = await readSmallFile(file);
  // Compressed data and scripts with a payload are not text.
  const isBinary = bytes.includes(0) && !UTF_16_START.test(bytes.toString('latin1', 0, 2));
  if (!isBinary && !allowInvalid) decodeText(bytes, `the file ${file}`);
  return bytes.toString('base64');
};

const readText = async (file: string): Promise<string> => decodeText(await readSmallFile(file), `the file ${file}`);

const readSmallFile = async (file: string): Promise<Buffer> => {
  const bytes = await buffer(createReadStream(file, { end: MAX_USER_DATA_BYTES })).catch((cause: unknown) =>
    Promise.reject(new AppError('INVALID_INPUT', { message: `cannot read the file ${file}`, cause })),
  );
  if (bytes.length === 0) throw new AppError('INVALID_INPUT', { message: `the file ${file} is empty` });
  if (bytes.length <= MAX_USER_DATA_BYTES) return bytes;
  throw new AppError('INVALID_INPUT', {
    message: `the file ${file} is larger than 128 KiB`,
    hint: 'Large user data can be compressed with gzip.',
  });
};

const setCommand: CommandFactory = (run) =>
  withSharedOptions(
    defineVmTaskCommand(
      'set',
      'Reset the SSH keys or the password of a VM, or replace its user data or network configuration. The guest applies the change when Quorate next starts the VM. Its SSH host keys are kept, and one-time scripts do not run again. If the VM has no cloud-init seed yet, as after an import, the scripts in the new user data run once.',
      [
        'quorate vm cloud-init set web1 --ssh-key ~/.ssh/id_ed25519.pub',
        'quorate vm cloud-init set web1 --password-stdin < password.txt',
        'quorate vm cloud-init set web1 --no-network-config',
      ],
    ).option('--user <name>', "name of the guest user, who is created if necessary (default: the VM's current user)"),
  )
    .option('--saved-keys', 'replace the SSH keys with your saved keys and those of --ssh-key')
    .option('--no-user-data', 'remove the user data')
    .option('--no-network-config', 'let Quorate generate the network configuration')
    .action(
      run(async (session, options: TaskOptions & CloudInitOptions, [name = '']) => {
        const request = {
          name,
          ...(await readCloudInit(session, options)),
          ...(options.userData === false && { userData: null }),
          ...(options.networkConfig === false && { networkConfig: null }),
        };
        const input = validateInput(SetCloudInitInputSchema, request, 'vm cloud-init set');
        await runTask(session, {
          wait: options.wait,
          request: (api, callOptions) => api.vms.setCloudInit.mutate(input, callOptions),
          formatSuccess: () =>
            `Updated the cloud-init settings of VM ${name}. They apply at its next start. If the VM is running, run "quorate vm reboot ${name}".`,
        });
      }),
    );

export const vmCloudInitCommand = defineCommandGroup(
  'cloud-init',
  "Manage a VM's SSH keys, password, user data and network configuration.",
  [setCommand],
);
