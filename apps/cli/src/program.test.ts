import { describe, expect, it } from 'vitest';
import { createProgram, findNeededCommands } from './program';

const program = await createProgram(() => async () => undefined, { out: () => undefined });
const allNames = program.commands.map((command) => command.name());

describe('findNeededCommands', () => {
  it.each([
    ['--version', []],
    ['vm list', ['vm']],
    ['--json node show vm', ['node']],
    ['--project vm -o json pool list', ['pool']],
    ['--context=lab job --help', ['job']],
  ])('loads only what "%s" runs', (line, names) => {
    expect(findNeededCommands(line.split(' '))).toEqual(names);
  });

  it.each(['', '--help vm', 'help vm', 'vms list', 'rm -f x', 'completion bash', '--json', '--unknown vm'])(
    'loads every command, by its real name, for "%s"',
    (line) => {
      expect(findNeededCommands(line.split(' '))).toEqual(allNames);
    },
  );
});
