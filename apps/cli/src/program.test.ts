import { describe, expect, it } from 'vitest';
import { createProgram, findNeededCommands } from './program';
import { flattenCommands, isLeaf } from './usage/tree';

const program = await createProgram(() => async () => undefined, { out: () => undefined });
const allNames = program.commands.map((command) => command.name());

describe('the command tree', () => {
  it('has at most 30 top-level commands, and 270 in all', () => {
    expect(allNames.length).toBeLessThanOrEqual(30);
    expect(flattenCommands(program).filter(isLeaf).length).toBeLessThanOrEqual(270);
  });
});

describe('findNeededCommands', () => {
  it.each([
    ['--version', []],
    ['vm list', ['vm']],
    ['--json host show vm', ['host']],
    ['--project vm -o json storage list', ['storage']],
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
