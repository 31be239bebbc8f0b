// Implements `quorate config`, which manages the contexts (saved cluster connections) in the local configuration file.
// These commands never contact a cluster.

import { getContext, withoutContext } from '../context/contexts';
import type { CommandFactory } from '../usage/command-factory';
import { describeContexts, formatContext, formatContexts } from '../view/contexts';
import { confirm, defineCommand, defineCommandGroup, printResult } from './command';

const configListCommand: CommandFactory = (run) =>
  defineCommand('list', 'List the contexts created by "quorate login", and mark the current context.', [
    'quorate config list',
    `quorate config list --json | jq -r '.contexts[] | select(.isCurrent).name'`,
  ])
    .alias('show')
    .argument('[context]', "show this context's endpoints, trusted CA and user; the API token is never printed")
    .action(
      run(async (session, _options, [name]) => {
        const config = await session.contexts.read();
        const contexts = describeContexts(config);
        if (name !== undefined) getContext(config, name);
        const named = contexts.find((context) => context.name === name);
        if (named !== undefined) return printResult(session, named, () => formatContext(named, session.terminal.now()));
        printResult(session, { file: session.contexts.path, contexts }, () =>
          formatContexts(contexts, session.terminal.now()),
        );
      }),
    );

const configDeleteCommand: CommandFactory = (run) =>
  defineCommand(
    'delete',
    'Delete a context from this computer. Its API token is not revoked, so run "quorate logout" before you delete the context.',
    ['quorate config delete laptop', 'quorate config delete laptop --yes'],
  )
    .argument('<context>', 'context name, as shown by "quorate config list"')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: { yes?: boolean }, [name = '']) => {
        const config = await session.contexts.read();
        getContext(config, name);
        if (!options.yes)
          await confirm(session, {
            expected: name,
            operation: `deleting context ${name}`,
            action: 'delete this context',
            pastParticiple: 'deleted',
          });
        await session.contexts.write(withoutContext(config, name));
        printResult(session, { removed: name }, () => `deleted context ${name}\n`);
      }),
    );

const configUseCommand: CommandFactory = (run) =>
  defineCommand(
    'use',
    'Set the current context, which is used by commands without --context, --endpoint or --socket.',
    ['quorate config use production'],
  )
    .argument('<context>', 'context name, as shown by "quorate config list"')
    .action(
      run(async (session, _options, [name = '']) => {
        const config = await session.contexts.read();
        getContext(config, name);
        await session.contexts.write({ ...config, current: name });
        printResult(session, { current: name }, () => `switched to context ${name}\n`);
      }),
    );

export const configCommand = defineCommandGroup(
  'config',
  "Manage client contexts. A context stores a cluster's endpoints, its trusted CA and your credentials.",
  [configListCommand, configUseCommand, configDeleteCommand],
);
