import { expect, it } from 'vitest';
import { commandNamed, documentedCommands, withoutSudo } from './commands';
import { STORIES } from './stories';

/** This suite itself; what the drill `lab` and the part `npm-start` of the benchmark do; what `npm run prove:documents` begins with. */
const OF_THE_CHECKOUT = ['npm test', 'npm start', 'npm run package'];

it('each command of the documents is run in the lab, or by a step of "npm run prove:documents"', () => {
  const commands = documentedCommands();
  const inLab = commands.filter(({ isRunInLab }) => isRunInLab).map(({ text }) => text);
  const onHosts = STORIES.flatMap(({ steps }) =>
    steps.flatMap(({ types }) => types.map((name) => commandNamed(commands, name))),
  );
  const run = new Set([...OF_THE_CHECKOUT, ...inLab, ...onHosts].map(withoutSudo));
  expect(
    commands.filter(({ text }) => !run.has(withoutSudo(text))).map(({ file, text }) => `${file}: ${text}`),
  ).toEqual([]);
});

it.each(['quorate cluster statistics', 'quorate cluster'])(
  'a step that names no single command is refused: %s',
  (name) => {
    expect(() => commandNamed(documentedCommands(), name)).toThrow('commands of the documents begin with');
  },
);
