import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { formatJoinToken } from '@quorate/core/join/token';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ConfigProblem, formatConfigProblem } from './config-problem';
import { type LoadConfigOptions, type LoadedConfig, loadConfig } from './load-config';

let dir = '';
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-config-'));
});
afterAll(() => rm(dir, { recursive: true, force: true }));

type Sources = { yaml?: string | Buffer; env?: LoadConfigOptions['env']; flags?: LoadConfigOptions['flags'] };

const load = async ({ yaml, env = {}, flags = {} }: Sources): Promise<LoadedConfig> => {
  const path = join(dir, yaml === undefined ? 'missing.yaml' : 'quorate.yaml');
  if (yaml !== undefined) await writeFile(path, yaml);
  return loadConfig({ path, explicitPath: yaml !== undefined, env, flags });
};

/** Loads a configuration that must be invalid, and returns its formatted problems without the temporary directory. */
const loadProblems = async (sources: Sources): Promise<string[]> => {
  const error = await load(sources).then(
    () => null,
    (thrown: unknown) => thrown,
  );
  if (!(error instanceof AppError)) throw new Error(`expected an AppError, got ${String(error)}`);
  expect(error.code).toBe('CONFIG_INVALID');
  const problems = error.data.problems as ConfigProblem[];
  for (const problem of problems) expect(error.message).toContain(formatConfigProblem(problem));
  return problems.map((problem) => formatConfigProblem(problem).replaceAll(`${dir}/`, ''));
};

describe('loadConfig', () => {
  it('ignores a retired key in every source', async () => {
    const { config } = await load({
      yaml: 'workers:\n  pools: /srv/a\n',
      env: { QUORATE_WORKERS__POOLS: '/srv/b' },
      flags: { 'workers.pools': '/srv/c' },
    });
    expect(config).toEqual((await load({})).config);
  });

  it('uses all defaults when the default file is missing', async () => {
    const { config, file, sources } = await load({});
    expect(config.etcd).toMatchObject({ mode: 'single', name: 'quorate-0', peer_url: 'auto' });
    expect(config.membership.evict_after).toBe(300_000);
    expect(file).toBeNull();
    expect(sources).toEqual({});
  });

  it('rejects a missing file that was named explicitly', async () => {
    const path = join(dir, 'nowhere.yaml');
    await expect(loadConfig({ path, explicitPath: true, env: {}, flags: {} })).rejects.toThrow(
      `${path}: the file does not exist`,
    );
  });

  it('rejects an unreadable file, with the system error as the cause', async () => {
    await expect(loadConfig({ path: dir, explicitPath: false, env: {}, flags: {} })).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      cause: expect.objectContaining({ code: 'EISDIR' }),
    });
  });

  it('applies flags over the environment, the environment over the file, and the file over the defaults', async () => {
    const { config, sources } = await load({
      yaml: 'etcd:\n  name: of-file\n  cluster_token: of-file\nlog:\n  level: warn\n',
      env: { QUORATE_ETCD__NAME: 'of-env', QUORATE_ETCD__CLUSTER_TOKEN: 'of-env', PATH: '/bin' },
      flags: { 'etcd.name': 'of-flag' },
    });
    expect([config.etcd.name, config.etcd.cluster_token, config.log.level, config.etcd.mode]).toEqual([
      'of-flag',
      'of-env',
      'warn',
      'single',
    ]);
    expect(sources).toEqual({
      'etcd.name': { from: 'flag', flag: '--set' },
      'etcd.cluster_token': { from: 'environment', variable: 'QUORATE_ETCD__CLUSTER_TOKEN' },
      'log.level': { from: 'file', file: join(dir, 'quorate.yaml'), line: 5 },
    });
  });

  it('parses numbers, booleans and durations from strings', async () => {
    const { config } = await load({
      env: {
        QUORATE_MEMBERSHIP__PROMOTE_MAX_LAG: '50',
        QUORATE_LISTENERS__PUBLIC__BEHIND_PROXY: 'true',
        QUORATE_LISTENERS__PUBLIC__TLS: 'off',
        QUORATE_DATA_DIR: '/data',
      },
      flags: { 'membership.evict_after': '20s', 'etcd.name': '1' },
    });
    expect(config.membership).toMatchObject({ promote_max_lag: 50, evict_after: 20_000 });
    expect(config.listeners.public).toMatchObject({ behind_proxy: true, tls: 'off' });
    expect([config.data_dir, config.etcd.name]).toEqual(['/data', '1']);
  });

  it('ignores the environment variables of the command-line tools', async () => {
    expect(
      (
        await load({
          env: { QUORATE_CONFIG: '/x', QUORATE_ENDPOINTS: 'https://h', QUORATE_TOKEN: 't', QUORATE_FAILPOINT: 'p' },
        })
      ).sources,
    ).toEqual({});
  });

  it('ignores the variables that Kubernetes sets for Services whose names start with quorate', async () => {
    const env = {
      QUORATE_SERVICE_HOST: '10.96.3.4',
      QUORATE_SERVICE_PORT: '8080',
      QUORATE_SERVICE_PORT_HTTPS_API: '8443',
      QUORATE_PORT: 'tcp://10.96.3.4:8080',
      QUORATE_PORT_8080_TCP: 'tcp://10.96.3.4:8080',
      QUORATE_PORT_8080_TCP_ADDR: '10.96.3.4',
      QUORATE_ETCD_PEERS_PORT_2380_TCP_PROTO: 'tcp',
      QUORATE_ETCD_PEERS_SERVICE_HOST: 'fd77::4',
    };
    expect((await load({ env })).sources).toEqual({});
    await expect(load({ env: { QUORATE_PORT: '8080' } })).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
  });

  it('parses a decimal number', async () => {
    const { config } = await load({ env: { QUORATE_VMS__MEMORY_OVERCOMMIT_RATIO: '1.5' } });
    expect(config.vms.memory_overcommit_ratio).toBe(1.5);
  });

  it('treats an empty variable as unset', async () => {
    const { config } = await load({
      yaml: 'etcd: { name: of-file }\n',
      env: { QUORATE_ETCD__NAME: '', QUORATE_ETCD__PEER_URL: '' },
    });
    expect([config.etcd.name, config.etcd.peer_url]).toEqual(['of-file', 'auto']);
  });

  it('returns a deeply frozen configuration', async () => {
    const { config } = await load({ yaml: 'etcd: { name: n1 }\n' });
    expect(() => Object.assign(config.etcd, { name: 'other' })).toThrow(TypeError);
    expect(() => Object.assign(config.listeners.public, { tls: 'off' })).toThrow(TypeError);
  });

  it.each(['', '# nothing yet\n', '---\n', 'etcd:\n  # name: n1\nworkers:\n', 'etcd:\n  data_dir:\n'])(
    'uses the defaults for a file without settings: %j',
    async (yaml) => {
      expect((await load({ yaml })).config.etcd.name).toBe('quorate-0');
    },
  );
});

describe('loadConfig errors', () => {
  const TOKEN = formatJoinToken({ id: 'abcdefghij', secret: new Uint8Array(32) });

  it.each<[string, Sources, string[]]>([
    [
      'an invalid value with its line, key, value and rule',
      { yaml: '# mine\netcd:\n  peer_url: http://10.0.0.12:2380\n' },
      [
        'quorate.yaml:3 etcd.peer_url = "http://10.0.0.12:2380": must use https, because peer traffic always uses mutual TLS',
      ],
    ],
    [
      'an unknown key with a suggestion',
      { yaml: 'etcd:\n  pear_url: auto\n' },
      ['quorate.yaml:2 etcd.pear_url: unknown key; did you mean etcd.peer_url?'],
    ],
    [
      'a key in the wrong group',
      { yaml: 'peer_url: auto\n' },
      ['quorate.yaml:1 peer_url: unknown key; did you mean etcd.peer_url?'],
    ],
    [
      'an unknown group',
      { yaml: 'listener:\n  public: {}\n' },
      ['quorate.yaml:1 listener: unknown key; did you mean listeners?'],
    ],
    [
      'an unknown key without a similar key',
      { yaml: 'etcd:\n  zzzzzzzzzzz: 1\n' },
      ['quorate.yaml:2 etcd.zzzzzzzzzzz: unknown key'],
    ],
    [
      'a number instead of a string',
      { yaml: 'etcd:\n  name: 7\n' },
      ['quorate.yaml:2 etcd.name = 7: must be a string; put the value in quotes'],
    ],
    [
      'a string instead of a number',
      { yaml: 'membership: { promote_max_lag: many }\n' },
      ['quorate.yaml:1 membership.promote_max_lag = "many": must be an integer'],
    ],
    [
      'a number out of range',
      { yaml: 'membership:\n  promote_max_lag: 0\n' },
      ['quorate.yaml:2 membership.promote_max_lag = 0: must be between 1 and 1000000'],
    ],
    [
      'a fraction',
      { yaml: 'membership:\n  promote_max_lag: 1.5\n' },
      ['quorate.yaml:2 membership.promote_max_lag = 1.5: must be an integer'],
    ],
    [
      'a duration without a unit',
      { yaml: 'membership:\n  evict_after: 300\n' },
      ['quorate.yaml:2 membership.evict_after = 300: must be a duration such as 500ms, 30s, 15m, 6h or 7d'],
    ],
    [
      'a negative duration',
      { yaml: 'workers:\n  backup:\n    interval: -6h\n' },
      ['quorate.yaml:3 workers.backup.interval = "-6h": must be a duration such as 500ms, 30s, 15m, 6h or 7d'],
    ],
    [
      'a mode that does not exist',
      { yaml: 'etcd:\n  mode: multi\n' },
      ['quorate.yaml:2 etcd.mode = "multi": must be one of single, bootstrap, join'],
    ],
    [
      '"yes" instead of true',
      { yaml: 'workers:\n  backup:\n    enabled: yes\n' },
      ['quorate.yaml:3 workers.backup.enabled = "yes": must be true or false'],
    ],
    [
      'a number and a boolean in quotes',
      { yaml: 'membership: { promote_max_lag: "7" }\nworkers: { enabled: "true" }\n' },
      [
        'quorate.yaml:1 membership.promote_max_lag = "7": must be an integer; remove the quotes',
        'quorate.yaml:2 workers.enabled = "true": must be true or false; remove the quotes',
      ],
    ],
    [
      'a string instead of a group',
      { yaml: 'etcd: single\n' },
      ['quorate.yaml:1 etcd = "single": must be a section with nested keys'],
    ],
    [
      'a list instead of a group',
      { yaml: 'etcd:\n  - mode: single\n' },
      ['quorate.yaml:1 etcd = [{"mode":"single"}]: must be a section with nested keys'],
    ],
    ['an empty string', { yaml: 'data_dir: ""\n' }, ['quorate.yaml:1 data_dir = "": must not be empty']],
    [
      'a missing key at the line of its group',
      { yaml: 'log: {}\ncluster_join:\n  timeout: 5s\n' },
      [
        "quorate.yaml:2 cluster_join.cp_url: is required. Comma-separated URLs of the cluster's replica listeners (https://host:8443).",
      ],
    ],
    [
      'a missing section without a line number',
      { yaml: 'etcd:\n  mode: join\n' },
      [
        'quorate.yaml cluster_join: is required in join mode. Set cp_url, ca_fingerprint, and either token_path or token',
      ],
    ],
    ['a duplicate key', { yaml: 'etcd:\n  name: a\n  name: b\n' }, ['quorate.yaml:3: invalid YAML: duplicate key']],
    [
      'a file that is not a mapping',
      { yaml: 'just words\n' },
      ['quorate.yaml:1: must be a YAML mapping, such as "etcd:" with "mode: single" indented below it'],
    ],
    [
      'a mistyped variable',
      { env: { QUORATE_ETCD__PEERURL: 'auto' } },
      ['QUORATE_ETCD__PEERURL: unknown environment variable; did you mean QUORATE_ETCD__PEER_URL?'],
    ],
    [
      'an unknown variable without a similar variable',
      { env: { QUORATE_ZZ: '1' } },
      ['QUORATE_ZZ: unknown environment variable; unset it, because the prefix QUORATE_ is reserved'],
    ],
    [
      'a wrong value in the environment',
      { env: { QUORATE_LOG__LEVEL: 'loud' } },
      ['QUORATE_LOG__LEVEL log.level = "loud": must be one of debug, info, warn, error'],
    ],
    [
      'an invalid boolean in the environment',
      { env: { QUORATE_LISTENERS__PUBLIC__BEHIND_PROXY: '1' } },
      ['QUORATE_LISTENERS__PUBLIC__BEHIND_PROXY listeners.public.behind_proxy = "1": must be true or false'],
    ],
    ['an unknown flag', { flags: { 'etcd.nam': 'x' } }, ['--set etcd.nam: unknown key; did you mean etcd.name?']],
    [
      'a wrong value in a flag',
      { flags: { 'etcd.client_url': '127.0.0.1:2379' } },
      [
        '--set etcd.client_url = "127.0.0.1:2379": must be a URL with a host and a port, for example https://127.0.0.1:2379',
      ],
    ],
    [
      'an invalid secret without showing it',
      { env: { QUORATE_CLUSTER_JOIN__CP_URL: 'https://h:8443', QUORATE_CLUSTER_JOIN__TOKEN: 'hunter2' } },
      [
        'QUORATE_CLUSTER_JOIN__TOKEN cluster_join.token = (hidden): is not a valid join token (qrt_join_…); check that you copied the whole token correctly',
      ],
    ],
    [
      'a socket path that is too long',
      { flags: { data_dir: `/${'d'.repeat(120)}` } },
      [
        `listeners.admin_socket.path: the socket path /${'d'.repeat(120)}/admin.sock is 132 bytes long, but the limit is 107. Set a shorter path (data_dir is /${'d'.repeat(120)})`,
      ],
    ],
  ])('reports %s', async (_title, sources, expected) => {
    expect(await loadProblems(sources)).toEqual(expected);
  });

  it('reports all problems at once, in file order', async () => {
    const yaml = 'etcd:\n  mode: bootstrap\n  nam: n1\n  client_url: https://10.0.0.1:0\nlog:\n  level: loud\n';
    expect(await loadProblems({ yaml, env: { QUORATE_X: '1' }, flags: { 'membership.evict_after': '1s' } })).toEqual([
      'quorate.yaml:1 etcd.initial_cluster: is required in bootstrap mode. List all members, for example "n0=https://10.0.0.10:2380,n1=https://10.0.0.11:2380"',
      'quorate.yaml:3 etcd.nam: unknown key; did you mean etcd.name?',
      'quorate.yaml:4 etcd.client_url = "https://10.0.0.1:0": must specify a nonzero port',
      'quorate.yaml:6 log.level = "loud": must be one of debug, info, warn, error',
      'QUORATE_X: unknown environment variable; unset it, because the prefix QUORATE_ is reserved',
      '--set membership.evict_after = "1s": must be longer than membership.promote_interval (15s); otherwise a learner would be evicted before it could be promoted',
    ]);
  });

  it('skips the rules that involve a key with an invalid value', async () => {
    expect(await loadProblems({ yaml: `etcd:\n  mode: joyn\n  initial_cluster: n0=https://a:1\n` })).toEqual([
      'quorate.yaml:2 etcd.mode = "joyn": must be one of single, bootstrap, join',
    ]);
  });

  it.each([
    ['etcd:\n\tmode: single\n', 2],
    ['etcd:\n  mode: [single\n', 3],
    ['etcd: "open\n', 2],
    ['etcd: !custom x\n', 1],
  ])('reports invalid YAML with its line: %j', async (yaml, line) => {
    const problems = await loadProblems({ yaml });
    expect(problems.join('\n')).toMatch(new RegExp(`^quorate\\.yaml:${line}: invalid YAML: \\S`, 'm'));
    expect(problems.join('\n')).not.toContain('etcd.');
  });

  it('rejects aliases that expand exponentially', async () => {
    const levels = Array.from(
      { length: 9 },
      (_, n) => `k${n}: &a${n} [${Array.from({ length: 9 }, () => (n === 0 ? 'x' : `*a${n - 1}`)).join(', ')}]`,
    );
    expect((await loadProblems({ yaml: `${levels.join('\n')}\n` })).join('\n')).toMatch(
      /invalid YAML: the file has more than 32 aliases/,
    );
  });

  it('never prints a token, whichever key contains it', async () => {
    const yaml = `etcd:\n  name: ${TOKEN}\n  tokn: ${TOKEN}\ncluster_join:\n  cp_url: ${TOKEN}\n  token: ${TOKEN}x\n  token_path: ${TOKEN}\n`;
    const problems = await loadProblems({ yaml });
    expect(problems.length).toBeGreaterThan(4);
    expect(problems.join('\n')).not.toContain(TOKEN.slice(12));
  });
});

describe('files as people save them', () => {
  const yaml = 'etcd:\n  name: n1\nworkers:\n  backup:\n    dir: /var/backups/Köln\n    interval: 1h30m\n';

  it.each([
    ['a byte order mark and CRLF', `\uFEFF${yaml.replaceAll('\n', '\r\n')}`],
    ['CR', yaml.replaceAll('\n', '\r')],
  ])('reads a file with %s', async (_form, text) => {
    expect((await load({ yaml: text })).config).toMatchObject({
      etcd: { name: 'n1' },
      workers: { backup: { dir: '/var/backups/Köln', interval: 5_400_000 } },
    });
  });

  it.each([
    ['Windows-1252', Buffer.from(yaml, 'latin1'), /^quorate.yaml: the file is not UTF-8.*Windows-1252.*Save it as/],
    ['UTF-16', Buffer.from(yaml, 'utf16le'), /^quorate.yaml: the file is not UTF-8.*UTF-16.*Save it as/],
    ['an empty name', yaml.replace(' n1', ''), /^quorate.yaml:2 etcd.name.*has no value.*default, quorate-0/],
    ['a no-break space', yaml.replace('name: ', 'name:\u00a0'), /^quorate.yaml:2: .*no-break space/],
    ['a no-break space after a value', yaml.replace('Köln', 'Köln\u00a0'), /^quorate.yaml:5: .*no-break space/],
  ])('rejects %s, and names the cause', async (_form, text, problem) => {
    expect(await loadProblems({ yaml: text })).toEqual([expect.stringMatching(problem)]);
  });
});
