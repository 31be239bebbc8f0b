import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { chmod, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { type AdminSocket, createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { fakeJobs } from '@quorate/daemon/api/testing/fake-jobs';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { silentLogger } from '@quorate/kit/logger';
import { SECRET_STDOUT } from '@quorate/kit/terminal/secret-output';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createProgram } from '../program';
import { runQuorate } from '../run';
import { runCommand } from '../testing/run-command';
import { describeTree } from './tree';

const run = promisify(execFile);
let directory: string;
let socket: AdminSocket;
beforeAll(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  await writeFile(path.join(directory, 'completion.bash'), (await runCommand(['completion', 'bash'])).out);
  // Stands for the program: says what it was asked for.
  await writeFile(
    path.join(directory, 'quorate'),
    '#!/bin/bash\na="$*"; printf "%s\\n" "asked:${a// /_}" quorate-1 quorate-2\n',
  );
  await chmod(path.join(directory, 'quorate'), 0o755);
  const services = fakeServices();
  const fake = { ...services, jobs: { ...services.jobs, ...fakeJobs() } };
  const local = { restart: () => undefined, state: () => Promise.reject(new Error('unused')) as never };
  socket = await createAdminSocket({ services: () => fake, local, logger: silentLogger });
  await socket.listen(path.join(directory, 's'));
});
afterAll(async () => {
  await socket.close();
  await rm(directory, { recursive: true, force: true });
});

/** What bash offers behind these words; the last one is what has been typed of the next. */
const offers = async (...words: readonly string[]): Promise<readonly string[]> => {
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
  it('offers the nouns, then the verbs, and what begins as typed', async () => {
    expect(await offers('')).toEqual(expect.arrayContaining(['login', 'cluster', 'user', 'completion']));
    expect(await offers('cluster', 'member', '')).toEqual([
      'list',
      'add',
      'actions',
      'set',
      'drain',
      'uncordon',
      'restart',
      'promote',
      'demote',
      'remove',
      'rebuild',
    ]);
    expect(await offers('cluster', 'member', 're')).toEqual(['restart', 'remove', 'rebuild']);
    expect(await offers('user', 'show', 'x', 'y')).toEqual([]);
  });

  it('offers the options of the command and those of the program', async () => {
    const options = await offers('cluster', 'events', '--');
    expect(options).toEqual(expect.arrayContaining(['--follow', '--all', '--json', '--endpoint', '--help']));
    expect(options).not.toContain('--role');
    expect(await offers('user', 'create', 'ada', '--ro')).toEqual(['--role']);
  });

  it('offers the values of an option, also behind options of the program', async () => {
    expect(await offers('user', 'create', '--role', '')).toEqual(['viewer', 'operator', 'admin']);
    expect(await offers('--output', '')).toEqual(['text', 'wide', 'json', 'yaml']);
    expect(await offers('vm', 'ls', '-o', 'y')).toEqual(['yaml']);
    expect(await offers('--token-file', 'completion.b')).toEqual(['completion.bash']);
    expect(await offers('--endpoint', 'https', ':', '//10.0.0.10', ':', '8080', 'cluster', 'member', 'pro')).toEqual([
      'promote',
    ]);
    expect(await offers('completion', '')).toEqual(['bash', 'zsh', 'fish']);
  });

  it('asks the cluster for names, in the context that the line names', async () => {
    expect(await offers('cluster', 'member', 'remove', 'quo')).toEqual(['quorate-1', 'quorate-2']);
    expect(await offers('cluster', 'member', 'remove', '')).toContain('asked:__complete_members');
    expect(await offers('vm', 'rm', '')).toContain('asked:__complete_vms');
    expect(await offers('backup', 'get', '')).toContain('asked:__complete_snapshots');
    expect(await offers('--context', 'lab', 'user', 'show', '')).toContain('asked:__complete_users_--context_lab');
  });

  it('knows every command of the program', async () => {
    const tree = describeTree(createProgram(() => async () => undefined, { out: () => undefined }));
    for (const { path: at, subcommands } of tree.filter((one) => one.subcommands.length > 0)) {
      const words = at === '' ? [''] : [...at.split(' '), ''];
      expect([at, await offers(...words)]).toEqual([at, subcommands]);
    }
  });
});

describe('completion in other shells', () => {
  it('is printed for zsh and fish, and refused for what is none', async () => {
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

/** Where a shell is. Null: nothing can be tried here; `apt-get install zsh fish` changes that. */
const shellPath = (name: string): string | null =>
  [`/usr/bin/${name}`, `/bin/${name}`, `/usr/local/bin/${name}`].find((file) => existsSync(file)) ?? null;
const zsh = shellPath('zsh');
const fish = shellPath('fish');

describe.skipIf(fish === null)('completion in fish (skipped where fish is not installed)', () => {
  /** What fish itself offers for this line. */
  const fishOffers = async (line: string): Promise<readonly string[]> => {
    const script = `source completion.fish; complete -C ${JSON.stringify(line)}`;
    const env = {
      PATH: `${directory}:/usr/bin:/bin`,
      HOME: directory,
      XDG_CONFIG_HOME: directory,
      XDG_DATA_HOME: directory,
    };
    const { stdout, stderr } = await run(fish ?? '', ['--no-config', '-c', script], { cwd: directory, env });
    expect(stderr).toBe('');
    return stdout.split('\n').flatMap((one) => (one === '' ? [] : [one.split('\t')[0] ?? '']));
  };
  beforeAll(async () =>
    writeFile(path.join(directory, 'completion.fish'), (await runCommand(['completion', 'fish'])).out),
  );

  it('offers nouns, verbs and options', async () => {
    expect(await fishOffers('quorate ')).toEqual(expect.arrayContaining(['login', 'cluster', 'job', 'schedule']));
    expect(await fishOffers('quorate vm rm ')).toContain('asked:__complete_vms');
    expect(await fishOffers('quorate cluster member ')).toEqual(
      expect.arrayContaining(['list', 'add', 'promote', 'remove', 'rebuild']),
    );
    expect(await fishOffers('quorate cluster member ')).not.toContain('job');
    expect(await fishOffers('quorate job list --ph')).toEqual(['--phase']);
  });

  it('offers values, and names that the cluster knows', async () => {
    expect(await fishOffers('quorate job list --phase qu')).toEqual(['quarantined', 'queued']);
    expect(await fishOffers('quorate user create ada --role ')).toEqual(
      expect.arrayContaining(['admin', 'operator', 'viewer']),
    );
    expect(await fishOffers('quorate cluster member remove quo')).toEqual(['quorate-1', 'quorate-2']);
    expect(await fishOffers('quorate queue pause ')).toContain('asked:__complete_queues');
  });
});

describe.skipIf(zsh === null)('completion in zsh (skipped where zsh is not installed)', { timeout: 40_000 }, () => {
  const inZsh = async (script: string): Promise<string> => {
    const env = { PATH: `${directory}:/usr/bin:/bin`, HOME: directory, ZDOTDIR: directory };
    const { stdout, stderr } = await run(zsh ?? '', ['-f', '-c', script], { cwd: directory, env });
    expect(stderr).toBe('');
    return stdout;
  };
  beforeAll(async () => writeFile(path.join(directory, '_quorate'), (await runCommand(['completion', 'zsh'])).out));

  it('is a script that zsh reads and that ties the function to the command, also from fpath', async () => {
    await inZsh('zsh -n ./_quorate');
    const load = 'fpath=("$PWD" $fpath); autoload -U compinit; compinit -u -D;';
    expect(await inZsh(`${load} source ./_quorate; print -r -- $_comps[quorate]`)).toContain('_quorate');
    expect(await inZsh(`${load} print -r -- $_comps[quorate]`)).toBe('_quorate\n');
  });

  it('offers what bash offers', async () => {
    const offered = async (...words: readonly string[]): Promise<readonly string[]> => {
      const quoted = ['quorate', ...words].map((word) => `'${word}'`).join(' ');
      // As zsh's own _bash_complete calls it: arrays begin at zero, words split as in sh.
      const script = `autoload -U compinit; compinit -u -D; source ./_quorate
        ask() { emulate -L ksh; setopt sh_word_split; local -a COMPREPLY; COMP_WORDS=(${quoted}); COMP_CWORD=${words.length}; _quorate; print -rl -- "\${COMPREPLY[@]}"; }; ask`;
      return (await inZsh(script)).split('\n').filter((line) => line !== '');
    };
    expect(await offered('cluster', 'member', '')).toEqual([
      'list',
      'add',
      'actions',
      'set',
      'drain',
      'uncordon',
      'restart',
      'promote',
      'demote',
      'remove',
      'rebuild',
    ]);
    expect(await offered('job', 'list', '--phase', 'qu')).toEqual(expect.arrayContaining(['queued', 'quarantined']));
    // Unlike that of bash, its compgen leaves it to zsh to drop what does not begin as typed.
    expect(await offered('cluster', 'member', 'remove', 'quo')).toEqual([
      'asked:__complete_members',
      'quorate-1',
      'quorate-2',
    ]);
  });
});

describe('the hidden list of names', () => {
  const list = async (kind: string, socketPath: string) => {
    let out = '';
    const print = (text: string) => {
      out += text;
    };
    const terminal = {
      out: print,
      err: () => undefined,
      secretOut: SECRET_STDOUT,
      isOutTty: false,
      canAsk: false,
      hasColor: false,
      columns: null,
    };
    const asking = { ask: async () => '', askSecret: async () => '', readInput: async () => '', now: () => 0 };
    const status = await runQuorate(['__complete', kind], {
      terminal: { ...terminal, ...asking },
      env: {},
      signal: new AbortController().signal,
      defaultSockets: [socketPath],
    });
    return [status, out];
  };

  it('holds what the cluster knows, one word a line', async () => {
    const own = path.join(directory, 's');
    expect(await list('members', own)).toEqual([0, 'n1\nn2\nn3\n']);
    expect(await list('users', own)).toEqual([0, 'ada\n']);
    expect(await list('tokens', own)).toEqual([0, 'k3v9x2m4qd\n']);
    expect(await list('join-tokens', own)).toEqual([0, 'tok-1\n']);
    expect(await list('sessions', own)).toEqual([0, 's-ada\n']);
    expect(await list('jobs', own)).toEqual([0, 'jobone01\n']);
    expect(await list('queues', own)).toEqual([0, 'default\n']);
    expect(await list('schedules', own)).toEqual([0, '']);
  });

  it('is empty, without an error, where nobody answers or nothing is known by that name', async () => {
    expect(await list('members', path.join(directory, 'nobody'))).toEqual([0, '']);
    expect(await list('secrets', path.join(directory, 's'))).toEqual([0, '']);
  });
});
