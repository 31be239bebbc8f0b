import { formatProjectRoles } from '@quorate/core/access/project-access';
import { WhoAmISchema } from '@quorate/core/api/session';
import type { CommandFactory } from '../usage/command-factory';
import { formatKeyValues } from '../view/table';
import { defineCommand, printResult } from './command';
/** `quorate account show`: shows the caller's identity, role and scopes, and the replicas of the cluster. */
export const whoamiCommand: CommandFactory = (run) =>
  defineCommand('show', 'Show your identity, role and scopes.', [
    'quorate account show',
    'quorate account show --json | jq -r .role',
  ]).action(
    run(async (session) => {
      const client = await session.connect();
      const identity = await client.request(WhoAmISchema, (api, callOptions) =>
        api.session.whoAmI.query(undefined, callOptions),
      );
      printResult(session, identity, () =>
        formatKeyValues([
          ['name', identity.name],
          ['authenticated by', identity.kind],
          ['role', identity.role],
          ['project roles', formatProjectRoles(identity.projectRoles) || null],
          ['selected project', client.project ?? null],
          ['scopes', identity.scopes === null ? 'all' : identity.scopes.join(', ')],
          [
            'replicas',
            identity.replicas.map(({ name, isSelf }) => `${name}${isSelf ? ' (connected)' : ''}`).join(', '),
          ],
        ]),
      );
    }),
  );
