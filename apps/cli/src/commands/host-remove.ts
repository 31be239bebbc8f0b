// Implements `quorate host remove`.

import { nodeKind, RemoveNodeOutputSchema } from '@quorate/core/api/nodes';
import { REVOKE_EXPORT_NOTICE } from '@quorate/core/text/pool-access';
import type { CommandFactory } from './command';
import { defineDeleteCommand } from './declared-commands';

export const hostRemoveCommand: CommandFactory = (run) =>
  defineDeleteCommand({
    description: 'Remove a host that runs VMs. Its certificate is revoked. No files are deleted from the host.',
    examples: ['quorate host remove rack-4 --yes'],
    argument: ['<host>', 'name of the host'],
    nameSchema: nodeKind.namedSchema,
    options: [
      [
        '--force',
        'remove the host even if it has VMs or VM backups; the VMs are removed from the cluster, HA VMs are powered off, and the backups become inaccessible',
      ],
    ],
    confirmation: ({ name, force }) => ({
      operation: `removing host ${name}`,
      action: `remove this host${force ? ' and its VMs from the cluster' : ''}`,
    }),
    output: RemoveNodeOutputSchema,
    call: (api, { name, force = false }, call) => api.nodes.delete.mutate({ name, force, confirm: name }, call),
    format: ({ removedVms }, _session, { name }) =>
      `Removed host ${name}.${removedVms.length === 0 ? '' : ` VMs removed from the cluster: ${removedVms.join(', ')}.`}\n${REVOKE_EXPORT_NOTICE}\n`,
  })(run).name('remove');
