// Runs the generated completion scripts in real shells with a fake `quorate` executable.

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { chmod, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createProgram } from '../program';
import { runCommand } from '../testing/run-command';
import { describeTree } from './tree';

const run = promisify(execFile);
let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  await writeFile(path.join(directory, 'completion.bash'), (await runCommand(['completion', 'bash'])).out);
  // The fake executable prints its arguments and two fixed names.
  await writeFile(
    path.join(directory, 'quorate'),
    '#!/bin/bash\na="$*"; printf "%s\\n" "asked:${a// /_}" quorate-1 quorate-2\n',
  );
  await chmod(path.join(directory, 'quorate'), 0o755);
});
afterAll(async () => {
  await rm(directory, { recursive: true, force: true });
});

/** Returns the completions that bash offers. The last word is the partial word at the cursor. */
const bashCompletions = async (...words: readonly string[]): Promise<readonly string[]> => {
  const quoted = ['quorate', ...words].map((word) => `'${word}'`).join(' ');
  const script = `source "$DIR/completion.bash"; COMP_WORDS=(${quoted}); COMP_CWORD=${words.length}; _quorate; printf '%s\\n' "\${COMPREPLY[@]}"`;
  const { stdout, stderr } = await run('bash', ['--norc', '-c', script], {
    cwd: directory,
    env: { DIR: directory, PATH: `${directory}:/usr/bin:/bin` },
  });
  expect(stderr).toBe('');
  return stdout.split('\n').filter((line) => line !== '');
};

describe('completion in bash', () => {
  it('completes nouns and verbs that match the typed prefix', async () => {
    expect(await bashCompletions('')).toEqual(expect.arrayContaining(['login', 'cluster', 'user', 'completion']));
    expect(await bashCompletions('cluster', 'member', '')).toEqual([
      'list',
      'set',
      'drain',
      'restart',
      'remove',
      'rebuild',
      'rejoin',
    ]);
    expect(await bashCompletions('cluster', 'member', 're')).toEqual(['restart', 'remove', 'rebuild', 'rejoin']);
    expect(await bashCompletions('user', 'show', 'x', 'y')).toEqual([]);
  });

  it('completes command options and global options', async () => {
    const options = await bashCompletions('cluster', 'events', '--');
    expect(options).toEqual(expect.arrayContaining(['--follow', '--all', '--json', '--endpoint', '--help']));
    expect(options).not.toContain('--role');
    expect(await bashCompletions('host', 'replace', '--fin')).toEqual(['--finish']);
    expect(await bashCompletions('user', 'create', 'ada', '--ro')).toEqual(['--role']);
  });

  it('completes option values, including after global options', async () => {
    expect(await bashCompletions('user', 'create', '--role', '')).toEqual(['member', 'viewer', 'operator', 'admin']);
    expect(await bashCompletions('--output', '')).toEqual(['text', 'wide', 'json', 'yaml']);
    expect(await bashCompletions('vm', 'ls', '-o', 'y')).toEqual(['yaml']);
    expect(await bashCompletions('--token-file', 'completion.b')).toEqual(['completion.bash']);
    expect(
      await bashCompletions('--endpoint', 'https', ':', '//10.0.0.10', ':', '8080', 'cluster', 'member', 'dra'),
    ).toEqual(['drain']);
    expect(await bashCompletions('completion', '')).toEqual(['bash', 'zsh', 'fish']);
  });

  it('looks up resource names in the context given on the command line', async () => {
    expect(await bashCompletions('cluster', 'member', 'remove', 'quo')).toEqual(['quorate-1', 'quorate-2']);
    expect(await bashCompletions('cluster', 'member', 'remove', '')).toContain('asked:__complete_members');
    expect(await bashCompletions('vm', 'rm', '')).toContain('asked:__complete_vms');
    expect(await bashCompletions('cluster', 'backup', 'get', '')).toContain('asked:__complete_snapshots');
    expect(await bashCompletions('--context', 'lab', 'user', 'show', '')).toContain(
      'asked:__complete_users_--context_lab',
    );
  });

  it('completes the subcommands of every command', async () => {
    const tree = describeTree(await createProgram(() => async () => undefined, { out: () => undefined }));
    for (const { path: commandName, subcommands } of tree.filter((entry) => entry.subcommands.length > 0)) {
      const words = commandName === '' ? [''] : [...commandName.split(' '), ''];
      expect([commandName, await bashCompletions(...words)]).toEqual([commandName, subcommands]);
    }
  });
});

describe('completion in other shells', () => {
  it('prints scripts for zsh and fish, and rejects an unsupported shell', async () => {
    expect((await runCommand(['completion', 'zsh'])).out).toMatch(
      /^#compdef quorate\n[\s\S]*bashcompinit[\s\S]*_quorate\(\) \{/,
    );
    const fish = (await runCommand(['completion', 'fish'])).out;
    expect(fish).toContain(
      `complete -c quorate -n '__quorate_at "cluster member"' -a remove -d 'Remove a member from the cluster, after showing the effect on quorum'`,
    );
    expect(fish).toContain(
      `complete -c quorate -n '__quorate_at "cluster member remove"' -a '(quorate __complete members 2> /dev/null)'`,
    );
    expect((await runCommand(['completion', 'powershell'])).status).toBe(64);
  });
});

/** Returns the path of a shell, or null if it is not installed. Install the shells with `apt-get install zsh fish`. */
const shellPath = (name: string): string | null =>
  [`/usr/bin/${name}`, `/bin/${name}`, `/usr/local/bin/${name}`].find((file) => existsSync(file)) ?? null;
const zsh = shellPath('zsh');
const fish = shellPath('fish');

describe.skipIf(fish === null)('completion in fish (skipped where fish is not installed)', () => {
  const fishCompletions = async (line: string): Promise<readonly string[]> => {
    const script = `source completion.fish; complete -C ${JSON.stringify(line)}`;
    const env = {
      PATH: `${directory}:/usr/bin:/bin`,
      HOME: directory,
      XDG_CONFIG_HOME: directory,
      XDG_DATA_HOME: directory,
    };
    const { stdout, stderr } = await run(fish ?? '', ['--no-config', '-c', script], { cwd: directory, env });
    expect(stderr).toBe('');
    return stdout.split('\n').flatMap((entry) => (entry === '' ? [] : [entry.split('\t')[0] ?? '']));
  };
  beforeAll(async () =>
    writeFile(path.join(directory, 'completion.fish'), (await runCommand(['completion', 'fish'])).out),
  );

  it('completes nouns, verbs and options', async () => {
    expect(await fishCompletions('quorate ')).toEqual(expect.arrayContaining(['login', 'cluster', 'job']));
    expect(await fishCompletions('quorate vm rm ')).toContain('asked:__complete_vms');
    expect(await fishCompletions('quorate cluster member ')).toEqual(
      expect.arrayContaining(['list', 'remove', 'rebuild']),
    );
    expect(await fishCompletions('quorate cluster member ')).not.toContain('job');
    expect(await fishCompletions('quorate job list --ph')).toEqual(['--phase']);
  });

  it('completes option values and resource names', async () => {
    expect(await fishCompletions('quorate job list --phase qu')).toEqual(['quarantined', 'queued']);
    expect(await fishCompletions('quorate user create ada --role ')).toEqual(
      expect.arrayContaining(['admin', 'member', 'operator', 'viewer']),
    );
    expect(await fishCompletions('quorate cluster member remove quo')).toEqual(['quorate-1', 'quorate-2']);
    expect(await fishCompletions('quorate job queue set --pause ')).toContain('asked:__complete_queues');
  });
});

describe.skipIf(zsh === null)('completion in zsh (skipped where zsh is not installed)', { timeout: 40_000 }, () => {
  const runZsh = async (script: string): Promise<string> => {
    const env = { PATH: `${directory}:/usr/bin:/bin`, HOME: directory, ZDOTDIR: directory };
    const { stdout, stderr } = await run(zsh ?? '', ['-f', '-c', script], { cwd: directory, env });
    expect(stderr).toBe('');
    return stdout;
  };
  beforeAll(async () => writeFile(path.join(directory, '_quorate'), (await runCommand(['completion', 'zsh'])).out));

  it('parses in zsh and registers the completion function, both when sourced and from fpath', async () => {
    await runZsh('zsh -n ./_quorate');
    const load = 'fpath=("$PWD" $fpath); autoload -U compinit; compinit -u -D;';
    expect(await runZsh(`${load} source ./_quorate; print -r -- $_comps[quorate]`)).toContain('_quorate');
    expect(await runZsh(`${load} print -r -- $_comps[quorate]`)).toBe('_quorate\n');
  });

  it('offers the same completions as bash', async () => {
    const zshCompletions = async (...words: readonly string[]): Promise<readonly string[]> => {
      const quoted = ['quorate', ...words].map((word) => `'${word}'`).join(' ');
      // Call the function as zsh's _bash_complete does, with zero-based arrays and sh word splitting.
      const script = `autoload -U compinit; compinit -u -D; source ./_quorate
        ask() { emulate -L ksh; setopt sh_word_split; local -a COMPREPLY; COMP_WORDS=(${quoted}); COMP_CWORD=${words.length}; _quorate; print -rl -- "\${COMPREPLY[@]}"; }; ask`;
      return (await runZsh(script)).split('\n').filter((line) => line !== '');
    };
    expect(await zshCompletions('cluster', 'member', '')).toEqual([
      'list',
      'set',
      'drain',
      'restart',
      'remove',
      'rebuild',
      'rejoin',
    ]);
    expect(await zshCompletions('job', 'list', '--phase', 'qu')).toEqual(
      expect.arrayContaining(['queued', 'quarantined']),
    );
    // Unlike in bash, compgen does not filter by prefix here. zsh does that afterward.
    expect(await zshCompletions('cluster', 'member', 'remove', 'quo')).toEqual([
      'asked:__complete_members',
      'quorate-1',
      'quorate-2',
    ]);
  });
});
