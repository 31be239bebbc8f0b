import { AppError } from '@quorate/core/errors/app-error';
import { contextNamed, withoutContext } from '../context/contexts';
import { contextsView, contextView, describeContexts } from '../view/contexts';
import { type AddCommand, confirm, noun, show, verb } from './command';

const configListCommand: AddCommand = (run) =>
  verb('list', 'List the contexts that "quorate login" made; the current one is marked.', [
    'quorate config list',
    `quorate config list --json | jq -r '.contexts[] | select(.isCurrent).name'`,
  ]).action(
    run(async (session) => {
      const contexts = describeContexts(await session.contexts.read());
      show(session, { file: session.contexts.path, contexts }, () => contextsView(contexts, session.terminal.now()));
    }),
  );

const configRemoveCommand: AddCommand = (run) =>
  verb('delete', 'Forget a context. A token in it that is still good is not revoked: "quorate logout" first.', [
    'quorate config remove laptop',
    'quorate config remove laptop --yes',
  ])
    .argument('<context>', 'its name, as "quorate config list" shows it')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, options: { yes?: boolean }, [name = '']) => {
        const all = await session.contexts.read();
        contextNamed(all, name);
        if (!options.yes) await confirm(session, { word: name, doing: `removing ${name}`, act: 'forget this context', done: 'removed' });
        await session.contexts.write(withoutContext(all, name));
        show(session, { removed: name }, () => `removed ${name}\n`);
      }),
    );

const configShowCommand: AddCommand = (run) =>
  verb('show', 'Show a context: its endpoints, those learnt from the cluster, its CA, and as whom. Never a token.', [
    'quorate config show',
    `quorate config show production --json | jq -r '.endpoints[]'`,
  ])
    .argument('[context]', 'its name; without it the current one')
    .action(
      run(async (session, _options, [given]) => {
        const all = await session.contexts.read();
        const name = given ?? session.options.context ?? (session.env.QUORATE_CONTEXT || all.current);
        if (!name) throw new AppError('NOT_FOUND', { message: 'there is no current context', hint: 'See "quorate config list", or name one.' });
        contextNamed(all, name);
        const context = describeContexts(all).filter((one) => one.name === name);
        show(session, context[0], () => context.map((one) => contextView(one, session.terminal.now())).join(''));
      }),
    );

const configUseCommand: AddCommand = (run) =>
  verb('use', 'Make a context the current one: commands without --context, --endpoint or --socket go there.', ['quorate config use production'])
    .argument('<context>', 'its name, as "quorate config list" shows it')
    .action(
      run(async (session, _options, [name = '']) => {
        const all = await session.contexts.read();
        contextNamed(all, name);
        await session.contexts.write({ ...all, current: name });
        show(session, { current: name }, () => `the current context is ${name}\n`);
      }),
    );

/** `quorate config …`. */
export const configCommand = noun('config', 'The contexts on this machine: which clusters, whom to trust there, as whom to come.', [
  configListCommand,
  configUseCommand,
  configShowCommand,
  configRemoveCommand,
]);
