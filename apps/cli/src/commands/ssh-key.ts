/** The `quorate account ssh-key` commands, which manage the caller's saved SSH public keys. */
import {
  CreateSshKeyInputSchema,
  ListSshKeysOutputSchema,
  NamedSshKeySchema,
  type SshKey,
  SshKeySchema,
} from '@quorate/core/api/cloud-init';
import { parseAuthorizedKey } from '@quorate/core/vms/authorized-keys';
import type { CommandFactory } from '../usage/command-factory';
import { type Column, formatTable } from '../view/table';
import { defineCommand, defineCommandGroup, printResult, validateInput } from './command';
import { defineDeleteCommand, defineListCommand } from './declared-commands';
import { withManifestByName } from './manifest-export';
import { readSshKeys } from './vm-cloud-init';

const NAME_ARGUMENT = ['<name>', 'name of the key'] as const;
const COLUMNS: readonly Column<SshKey>[] = [
  { title: 'NAME', cell: ({ name }) => name },
  { title: 'TYPE', cell: ({ publicKey }) => parseAuthorizedKey(publicKey)?.type ?? '' },
  { title: 'FINGERPRINT', cell: ({ fingerprint }) => fingerprint },
  { title: 'COMMENT', cell: ({ publicKey }) => parseAuthorizedKey(publicKey)?.comment ?? '' },
  { title: 'CREATED', cell: ({ createdAt }) => createdAt, isWideOnly: true },
];

const listCommand = defineListCommand({
  description: 'List your saved SSH keys.',
  examples: ['quorate account ssh-key list'],
  output: ListSshKeysOutputSchema,
  call: (api, _input, callOptions) => api.sshKeys.list.query(undefined, callOptions),
  format: ({ keys }, { terminal }) =>
    keys.length === 0
      ? 'You have no saved SSH keys. To save a key, run "quorate account ssh-key create NAME FILE".\n'
      : formatTable(COLUMNS, keys, terminal),
});

const createCommand: CommandFactory = (run) =>
  defineCommand('create', 'Save an SSH public key. Your new VMs get your saved keys unless you specify other keys.', [
    'quorate account ssh-key create laptop ~/.ssh/id_ed25519.pub',
  ])
    .argument(...NAME_ARGUMENT)
    .argument('<file>', 'file with one SSH public key, or the key')
    .action(
      run(async (session, _options, [name = '', file = '']) => {
        const publicKey = (await readSshKeys(file)).join('\n');
        const input = validateInput(CreateSshKeyInputSchema, { name, publicKey }, 'account ssh-key create');
        const key = await (await session.connect()).request(SshKeySchema, (api, callOptions) =>
          api.sshKeys.create.mutate(input, callOptions),
        );
        printResult(session, key, () => `Saved SSH key ${name} (${key.fingerprint}).\n`);
      }),
    );

const deleteCommand = defineDeleteCommand({
  description: 'Delete a saved SSH key. Existing VMs keep the key.',
  examples: ['quorate account ssh-key delete laptop'],
  argument: NAME_ARGUMENT,
  nameSchema: NamedSshKeySchema,
  output: NamedSshKeySchema,
  call: (api, { name }, callOptions) => api.sshKeys.delete.mutate({ name }, callOptions),
  format: (_response, _session, { name }) =>
    `Deleted SSH key ${name}. To remove the key from an existing VM, use "quorate vm cloud-init set".\n`,
});

export const sshKeyCommand = defineCommandGroup('ssh-key', 'Manage the SSH keys for your new VMs.', [
  withManifestByName('SSHKey', listCommand),
  createCommand,
  deleteCommand,
]);
