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

describe('a group whose subcommands are loaded on demand', () => {
  const listLoaded = async (name: string) =>
    (await createProgram(() => async () => undefined, { out: () => undefined }, [name])).commands[0]?.commands.map(
      (command) => command.name(),
    ) ?? [];

  it.each(['vm', 'host', 'cluster'])(
    'loads each subcommand of "%s" alone, and all for an alias or a typo',
    async (group) => {
      const names = await listLoaded(group);
      for (const name of names) expect.soft(await listLoaded(`${group} ${name}`)).toEqual([name]);
      expect(await listLoaded(`${group} ls`)).toEqual(names);
    },
  );
});

describe('findNeededCommands', () => {
  it.each([
    ['--version', []],
    ['vm list', ['vm list']],
    ['vm list --help', ['vm']],
    ['--json host show vm', ['host show']],
    ['--project vm -o json storage list', ['storage list']],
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
