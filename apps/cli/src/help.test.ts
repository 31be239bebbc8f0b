import { describe, expect, it } from 'vitest';
import { createProgram } from './program';
import { runCommand } from './testing/run-command';
import { allOf } from './usage/tree';

const program = createProgram(() => async () => undefined, { out: () => undefined });
const pathOf = (command: (typeof program)['commands'][number]): string[] =>
  command.parent === null ? [] : [...pathOf(command.parent), command.name()];
const commands = allOf(program).filter((command) => command.commands.length === 0);

describe('the help', () => {
  it.each(commands.map((command) => [pathOf(command).join(' ')]))(
    'of "%s" says what it does, shows examples and the options that all commands take',
    async (command) => {
      const { status, out, err } = await runCommand([...command.split(' '), '--help']);
      expect([status, err]).toEqual([0, '']);
      expect(out).toContain(`Usage: quorate ${command} [options]`);
      expect(out).toMatch(new RegExp(`Examples:\\n {2}quorate ${command}`));
      expect(out).toContain('"quorate --help"');
    },
  );

  it('is what the program alone prints, and that is no error', async () => {
    expect(await runCommand([])).toMatchObject({
      status: 0,
      err: '',
      out: expect.stringMatching(/Compute:\n {2}vm +Manage/),
    });
  });

  it('of the program lists its nouns', async () => {
    const { status, out } = await runCommand(['--help']);
    expect(status).toBe(0);
    expect(out).toMatch(/Compute:\n {2}vm +Manage/);
    expect(out).toContain('QUORATE_ENDPOINTS');
  });
});
