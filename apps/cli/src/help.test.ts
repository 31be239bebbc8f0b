import { describe, expect, it } from 'vitest';
import { createProgram } from './program';
import { runCommand } from './testing/run-command';
import { flattenCommands } from './usage/tree';

const program = await createProgram(() => async () => undefined, { out: () => undefined });
const commandWords = (command: (typeof program)['commands'][number]): string[] =>
  command.parent === null ? [] : [...commandWords(command.parent), command.name()];
const commands = flattenCommands(program).filter((command) => command.commands.length === 0);

describe('help output', () => {
  it.each(commands.map((command) => [commandWords(command).join(' ')]))(
    'of "%s" shows the usage, examples and a pointer to the global options',
    async (command) => {
      const { status, out, err } = await runCommand([...command.split(' '), '--help']);
      expect([status, err]).toEqual([0, '']);
      expect(out).toContain(`Usage: quorate ${command} [options]`);
      expect(out).toMatch(new RegExp(`Examples:\\n {2}quorate ${command}`));
      expect(out).toContain('"quorate --help"');
    },
  );

  it('is printed with exit status 0 if no command is given', async () => {
    expect(await runCommand([])).toMatchObject({
      status: 0,
      err: '',
      out: expect.stringMatching(/Compute:\n {2}vm +Manage/),
    });
  });

  it('of the root command lists the top-level commands', async () => {
    const { status, out } = await runCommand(['--help']);
    expect(status).toBe(0);
    expect(out).toMatch(/Compute:\n {2}vm +Manage/);
    expect(out).toContain('QUORATE_ENDPOINTS');
  });
});
