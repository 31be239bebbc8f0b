import { describe, expect, it } from 'vitest';
import { createProgram } from './program';
import { runCommand } from './testing/run-command';
import { flattenWithForms, listForms } from './usage/forms';
import { commandPath, isLeaf } from './usage/tree';

const program = await createProgram(() => async () => undefined, { out: () => undefined });

describe('help output', () => {
  it('of every command and form shows the usage, examples or forms, and a pointer to the global options', () => {
    for (const command of flattenWithForms(program).filter(isLeaf)) {
      let out = '';
      command.configureOutput({ writeOut: (text) => (out += text) }).outputHelp();
      const path = commandPath(command).join(' ');
      expect(out).toContain(`Usage: ${path} [options]`);
      if (listForms(command).length === 0) expect(out, path).toContain(`Examples:\n  ${path.replace(/ --.*/, '')}`);
      for (const form of listForms(command)) expect(out, path).toContain(`\n  ${form.name()}`);
      expect(out).toContain('"quorate --help"');
    }
  });

  it('of a form is printed if the command line has its flag', async () => {
    const { status, out } = await runCommand(['host', 'replace', 'n1', '--help', '--finish']);
    expect([status, out.split('\n')[0]]).toEqual([0, 'Usage: quorate host replace --finish [options] <name>']);
  });

  it.each([[[]], [['--help']]])('of the root command is short: %j', async (args) => {
    const { status, out, err } = await runCommand(args);
    expect([status, err]).toEqual([0, '']);
    expect(out).toMatch(/VMs:\n {2}vm +Manage/);
    expect(out.split('\n').length).toBeLessThan(80);
  });

  it('lists the connection options, environment variables and exit statuses on a page of their own', async () => {
    const { out } = await runCommand(['help', 'environment']);
    expect(out).toMatch(/--token-file.*QUORATE_ENDPOINTS.*130 +interrupted/s);
  });
});
