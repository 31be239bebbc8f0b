import { AppError } from '@quorate/core/errors/app-error';
import { contextNamed, withoutContext } from '../context/contexts';
import { contextsView, contextView, describeContexts } from '../view/contexts';
import { type AddCommand, confirm, noun, show, verb } from './command';

const configListCommand: AddCommand = (run) =>
  verb('list', 'List the contexts created by "quorate login", and mark the current context.', [
    'quorate config list',
    `quorate config list --json | jq -r '.contexts[] | select(.isCurrent).name'`,
  ]).action(
    run(async (session) => {
      const contexts = describeContexts(await session.contexts.read());
      show(session, { file: session.contexts.path, contexts }, () => contextsView(contexts, session.terminal.now()));
    }),
  );

const configRemoveCommand: AddCommand = (run) =>
  verb(
    'delete',
    'Delete a context from this computer. Its API token is not revoked, so run "quorate logout" before you delete the context.',
    ['quorate config delete laptop', 'quorate config delete laptop --yes'],
  )
    .argument('<context>', 'context name, as shown by "quorate config list"')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: { yes?: boolean }, [name = '']) => {
        const all = await session.contexts.read();
        contextNamed(all, name);
        if (!options.yes)
          await confirm(session, {
            word: name,
            doing: `deleting context ${name}`,
            act: 'delete this context',
            done: 'deleted',
          });
        await session.contexts.write(withoutContext(all, name));
        show(session, { removed: name }, () => `deleted context ${name}\n`);
      }),
    );

const configShowCommand: AddCommand = (run) =>
  verb('show', "Show a context's endpoints, trusted CA and user. The API token is never printed.", [
    'quorate config show',
    `quorate config show production --json | jq -r '.endpoints[]'`,
  ])
    .argument('[context]', 'context name (default: the current context)')
    .action(
      run(async (session, _options, [given]) => {
        const all = await session.contexts.read();
        const name = given ?? session.options.context ?? (session.env.QUORATE_CONTEXT || all.current);
        if (!name)
          throw new AppError('NOT_FOUND', {
            message: 'no current context is set',
            hint: 'Specify a context name. Run "quorate config list" to list the contexts.',
          });
        contextNamed(all, name);
        const context = describeContexts(all).filter((one) => one.name === name);
        show(session, context[0], () => context.map((one) => contextView(one, session.terminal.now())).join(''));
      }),
    );

const configUseCommand: AddCommand = (run) =>
  verb('use', 'Set the current context, which is used by commands without --context, --endpoint or --socket.', [
    'quorate config use production',
  ])
    .argument('<context>', 'context name, as shown by "quorate config list"')
    .action(
      run(async (session, _options, [name = '']) => {
        const all = await session.contexts.read();
        contextNamed(all, name);
        await session.contexts.write({ ...all, current: name });
        show(session, { current: name }, () => `switched to context ${name}\n`);
      }),
    );

/** `quorate config …`. */
export const configCommand = noun(
  'config',
  "Manage client contexts. A context stores a cluster's endpoints, its trusted CA and your credentials.",
  [configListCommand, configUseCommand, configShowCommand, configRemoveCommand],
);
