import { WhoAmISchema } from '@quorate/core/api/session';
import { pairs } from '../view/table';
import { type AddCommand, show, verb } from './command';
export const whoamiCommand: AddCommand = (run) =>
  verb('whoami', 'Show your identity, role and scopes.', [
    'quorate whoami',
    'quorate whoami --json | jq -r .role',
  ]).action(
    run(async (session) => {
      const who = await (await session.connect()).ask(WhoAmISchema, (api, at) =>
        api.session.whoAmI.query(undefined, at),
      );
      show(session, who, () =>
        pairs([
          ['name', who.name],
          ['authenticated by', who.kind],
          ['role', who.role],
          ['scopes', who.scopes === null ? 'all' : who.scopes.join(', ')],
          ['replicas', who.replicas.map(({ name, isSelf }) => `${name}${isSelf ? ' (connected)' : ''}`).join(', ')],
        ]),
      );
    }),
  );
