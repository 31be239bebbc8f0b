// Implements `quorate config`, which manages the contexts (saved cluster connections) in the local configuration file.
// These commands never contact a cluster.

import { AppError } from '@quorate/core/errors/app-error';
import { getContext, withoutContext } from '../context/contexts';
import { describeContexts, formatContext, formatContexts } from '../view/contexts';
import { type CommandFactory, confirm, defineCommand, defineCommandGroup, printResult } from './command';

const configListCommand: CommandFactory = (run) =>
  defineCommand('list', 'List the contexts created by "quorate login", and mark the current context.', [
    'quorate config list',
    `quorate config list --json | jq -r '.contexts[] | select(.isCurrent).name'`,
  ]).action(
    run(async (session) => {
      const contexts = describeContexts(await session.contexts.read());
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

const configShowCommand: CommandFactory = (run) =>
  defineCommand('show', "Show a context's endpoints, trusted CA and user. The API token is never printed.", [
    'quorate config show',
    `quorate config show production --json | jq -r '.endpoints[]'`,
  ])
    .argument('[context]', 'context name (default: the current context)')
    .action(
      run(async (session, _options, [nameArgument]) => {
        const config = await session.contexts.read();
        const name = nameArgument ?? session.options.context ?? (session.env.QUORATE_CONTEXT || config.current);
        if (!name)
          throw new AppError('NOT_FOUND', {
            message: 'no current context is set',
            hint: 'Specify a context name. Run "quorate config list" to list the contexts.',
          });
        getContext(config, name);
        const matches = describeContexts(config).filter((candidate) => candidate.name === name);
        printResult(session, matches[0], () =>
          matches.map((candidate) => formatContext(candidate, session.terminal.now())).join(''),
        );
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
  [configListCommand, configUseCommand, configShowCommand, configDeleteCommand],
);
