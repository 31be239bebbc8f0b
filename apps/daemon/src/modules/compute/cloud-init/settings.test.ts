import { gzipSync } from 'node:zlib';
import { DEFAULT_NETWORK } from '@quorate/core/compute/network';
import { type SeedSettings, SeedSettingsSchema } from '@quorate/core/compute/seed-calls';
import { describe, expect, it } from 'vitest';
import { seedParser, toSeedSettings } from './settings';
import { IGNITION_CONFIG, CORPUS_MAC as MAC, NETWORK_CONFIGS, toMime } from './testing/corpus';

const KEY = `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${'A'.repeat(43)}`;
const nics = [{ network: DEFAULT_NETWORK, mac: MAC, address: '10.92.0.3', forwards: [] }];

const getWarnings = (settings: Partial<SeedSettings>, allowInvalid = false): string[] =>
  seedParser
    .parse({
      settings: SeedSettingsSchema.parse({ user: 'ada', sshKeys: [KEY], ...settings }),
      options: { name: 'web', nics, needsLogin: true, allowInvalid },
    })
    .map(({ code }) => code);
const withUserData = (data: string | Buffer) => ({ userDataBase64: Buffer.from(data).toString('base64') });

describe('user data', () => {
  it.each([
    '#cloud-config\r\npackages: [nginx]\r\nbootcmd: [ls]\r\nusers: [{name: bob}]\r\n',
    '\n#cloud-config\nssh_authorized_keys: [other]\nwrite_files: [{content: !!binary AAAA}]',
    '#cloud-config\n',
    '#cloud-config\nruncmd:\n- [su, -, ada, -c, id]\nssh_pwauth: no\nwrite_files: [{permissions: 0644}]',
    '## template: jinja\n#cloud-config\nhostname: {{ v1.instance_id }}',
    '#!/bin/sh\necho MIME-Version: 1.0',
    Buffer.from('#!/bin/sh\nexit\n\xff\x00', 'latin1'),
    '#include\nhttps://example.com/a',
    '#cloud-boothook\n#!/bin/sh',
    '## template: jinja\n#cloud-config\n{% if a %}b: {{ c }}{% endif %}',
    '#cloud-config-archive\n- type: text/cloud-boothook\n  content: ls\n- content: "fqdn: b"\n- "#!/bin/sh"',
    gzipSync('#cloud-config\nfqdn: b'),
    gzipSync(`#!/bin/sh\n${' '.repeat(2 ** 20)}`),
    toMime('text/cloud-config', 'fqdn: b'),
    gzipSync(toMime('application/x-gzip', gzipSync('#!/bin/sh'))),
  ])('accepts format %# without a warning', (data) => expect(getWarnings(withUserData(data))).toEqual([]));

  it.each([
    ['packages: [hunter2]', 'has no header'],
    ['# cloud-config\na: hunter2', 'has no header'],
    ['\ufeff#cloud-config\na: hunter2', 'byte order mark'],
    ['#cloud-config\npassword: "hunter2', 'line 2'],
    ['#cloud-config\npassword: !hunter2', 'not valid YAML'],
    ['#cloud-config\npassword: *hunter2', 'alias'],
    ['#cloud-config\n- hunter2', 'mapping'],
    ['#cloud-config\npackages:\n- hunter2\t\n', 'line 3 has a tab'],
    ['#cloud_config\na: hunter2', 'misspelled'],
    ['## template:jinja\n#cloud-config\na: hunter2', 'exactly "## template: jinja"'],
    [gzipSync('#cloud-config\na: hunter2').toString('base64'), 'user_data_base64'],
    [Buffer.concat([gzipSync('#cloud-config\na: hunter2'), Buffer.from('\n')]), 'corrupt gzip'],
    ['variant: flatcar\nversion: 1.0.0\npasswd: hunter2', 'butane --strict'],
    ['{"ignition": {"version": "3.3.0"}, hunter2}', 'not valid JSON'],
    ['#!/bin/sh\r\necho hunter2', 'Windows line endings'],
    [gzipSync('#cloud-config\na: hunter2').subarray(0, 20), 'corrupt gzip'],
    [gzipSync(toMime('text/cloud-config', 'a: [hunter2')), 'A part of the user data is not valid YAML'],
    [toMime('text/cloud-config', 'fqdn: b').replace('"=b="', 'other'), 'without parts'],
  ])('rejects mistake %# without quoting it, unless that is allowed', (data, message) => {
    expect(() => getWarnings(withUserData(data))).toThrow(message);
    expect(() => getWarnings(withUserData(data))).not.toThrow('hunter2');
    expect(getWarnings(withUserData(data), true)).toEqual(['USER_DATA_INVALID']);
  });

  it.each([
    ['#cloud-config\nruncmd: [a]\nruncmd: [b]', 'YAML_DUPLICATE_KEY'],
    ['#cloud-config\nruncmd: [[chmod, 0644, a]]', 'YAML_VALUE_CONVERTED'],
    ['#cloud-config\nhostname: no', 'YAML_VALUE_CONVERTED'],
    ['#cloud-config\npackages: [[python, 3.10]]', 'YAML_VALUE_CONVERTED'],
    ['#cloud-config\nwrite_files: [{permissions: 644}]', 'YAML_VALUE_CONVERTED'],
    ['#cloud-config\nruncmd:\n- echo a: b', 'USER_DATA_IGNORED'],
    ['#cloud-config\nruncmd: ls', 'USER_DATA_IGNORED'],
    ['#cloud-config\nrun_cmd: [ls]', 'USER_DATA_IGNORED'],
    ['#cloud-config\nfqdn: "{{ v1.region }}"', 'USER_DATA_IGNORED'],
    ['#cloud-config\nfqdn: !!int 1', 'USER_DATA_IGNORED'],
    ['#cloud-config\nfinal_message: "MIME-Version: é"', 'USER_DATA_IGNORED'],
    ['## template: jinja\nfqdn: {{ a }}', 'USER_DATA_IGNORED'],
    ['## template: jinja\n#cloud-config\nfqdn: [{{ a }}', 'USER_DATA_INVALID'],
    ['\n#!/bin/sh\nls', 'USER_DATA_IGNORED'],
    [toMime('text/plain', gzipSync('#cloud-config\nfqdn: a')), 'USER_DATA_IGNORED'],
    ['[settings]\nmotd = "a"', 'USER_DATA_OPAQUE'],
    [gzipSync(Buffer.from([0, 255, 254, 1])), 'USER_DATA_OPAQUE'],
  ])('accepts doubtful document %# with a warning', (data, code) =>
    expect(getWarnings(withUserData(data))).toEqual([code]),
  );

  it.each([
    'vendor_data: {enabled: no}',
    'user: bob',
    'cloud_init_modules: [bootcmd]',
    'user: {ssh_authorized_keys: [other]}',
    'users: [{name: ada, ssh_authorized_keys: [other]}]',
  ])('warns that "%s" conflicts with the keys', (config) =>
    expect(getWarnings(withUserData(gzipSync(toMime('text/cloud-config', config))))).toEqual(['USER_DATA_CONFLICT']),
  );

  it.each([
    ['packages: [nginx]', ['NO_LOGIN']],
    ['{users: [bob], ssh_authorized_keys: [key]}', ['NO_LOGIN']],
    ['ssh_authorized_keys: []', ['NO_LOGIN']],
    ['chpasswd: {expire: false}', ['NO_LOGIN']],
    ['users: [{name: bob, passwd: hash}]', ['NO_LOGIN']],
    ['users: [{name: bob, passwd: hash, lock_passwd: false}]', []],
    ['ssh_authorized_keys: [key]', []],
    ['users: [{name: bob, ssh_authorized_keys: [key]}]', []],
  ])('without keys from Quorate, "%s" causes the warnings %j', (config, codes) =>
    expect(getWarnings({ sshKeys: [], ...withUserData(`#cloud-config\n${config}`) })).toEqual(codes),
  );
});

describe('user data for another program', () => {
  const ignition = (changes: object) => withUserData(JSON.stringify({ ...IGNITION_CONFIG, ...changes }));

  it.each([
    ['Ignition', JSON.stringify(IGNITION_CONFIG)],
    ['Ignition in gzip', gzipSync(JSON.stringify(IGNITION_CONFIG))],
    ['Talos', 'version: v1alpha1\ncluster: {}\n---\napiVersion: v1alpha1\nkind: HostnameConfig\n'],
  ])('%s is accepted, with a warning only about the keys from Quorate', (_, data) => {
    expect(getWarnings({ ...withUserData(data), sshKeys: [] })).toEqual([]);
    expect(getWarnings(withUserData(data))).toEqual(['CREDENTIALS_IGNORED']);
  });

  it('an Ignition configuration needs its own login and valid values', () => {
    expect(getWarnings(ignition({ passwd: {} }))).toEqual(['CREDENTIALS_IGNORED', 'NO_LOGIN']);
    for (const changes of [{ storages: {} }, { ignition: { version: '2.3.0' } }, { ignition: { version: '3.9.0' } }])
      expect(getWarnings({ ...ignition(changes), sshKeys: [] })).toEqual(['IGNITION_INVALID']);
    expect(() => getWarnings(ignition({ ignition: { version: '3.3' } }))).toThrow('complete version');
    const relative = ignition({ storage: { files: [{ path: 'hunter2' }] } });
    expect(() => getWarnings(relative)).toThrow('in "storage.files.0.path": must be an absolute path');
  });
});

describe('a network configuration', () => {
  it.each(NETWORK_CONFIGS)('%# has no warning', (networkConfig) => expect(getWarnings({ networkConfig })).toEqual([]));

  it.each([
    ['match: {macaddress: "52:54:00:00:00:02"}', ['NETWORK_CONFIG_NO_NIC']],
    ['match: {name: "wl*"}, dhcp4: true', ['NETWORK_CONFIG_NO_NIC']],
    [`match: {macaddress: ${MAC}}, dhcp4: true`, ['YAML_VALUE_CONVERTED', 'NETWORK_CONFIG_NO_NIC']],
    ['match: {}, dhcp4: false, addresses: [10.92.0.30/16], gateway4: 10.92.0.1', ['NETWORK_CONFIG_MISMATCH']],
    ['match: {}, addresses: [10.92.0.3/16]', ['NETWORK_CONFIG_MISMATCH']],
    ['match: {}, addresses: [10.92.0.3], gateway4: 10.92.0.1', ['NETWORK_CONFIG_INVALID']],
    ['match: {}, dhcp4: true, mtu: 1500', ['NETWORK_CONFIG_MISMATCH']],
    ['match: {mac: a}, dhcp4: true', ['NETWORK_CONFIG_INVALID']],
    ['match: {}, dhcp: true', ['NETWORK_CONFIG_MISMATCH']],
  ])('with the interface {%s} causes the warnings %j', (entry, codes) =>
    expect(getWarnings({ networkConfig: `{version: 2, ethernets: {a: {${entry}}}}` })).toEqual(codes),
  );

  it.each([
    ['{version: 2, ethernets: {all: {match: {name: "e*"}, dhcp4: true}}}', 0],
    [`network: {version: 1, config: [{type: physical, name: a, mac_address: "${MAC}", subnets: [{type: dhcp}]}]}`, 0],
    ['{version: 2, ethernets: {eth0: {dhcp4: true}}}', 1],
    ['{version: 2, ethernets: {all: {match: {name: "e*"}, addresses: [192.0.2.1/24]}}}', 1],
    ['network: {config: disabled}', 1],
  ])('%s has %i warnings', (networkConfig, count) => expect(getWarnings({ networkConfig })).toHaveLength(count));

  it.each([
    ['{version: 2, ethernets: [eth0]}', 'mapping'],
    ['{version: 1, config: [{name: eth0}]}', '"type"'],
    ['ethernets: {}', 'version: 2'],
    ['version: [', 'not valid YAML'],
  ])('%s is rejected', (networkConfig, message) => expect(() => getWarnings({ networkConfig })).toThrow(message));
});

describe('the guest account', () => {
  it('cannot be a system account, and causes a warning if it is a system group or has no credentials', () => {
    expect(() => getWarnings({ user: 'operator' })).toThrow('system account');
    expect(getWarnings({ user: 'admin' })).toEqual(['USER_NAME_IS_GROUP']);
    expect(getWarnings({ sshKeys: [] })).toEqual(['NO_LOGIN']);
    expect(getWarnings({ sshKeys: [], passwordHash: '$6$hash' })).toEqual([]);
  });

  it('gets each key of the files and each saved key once', async () => {
    const { sshKeys } = await toSeedSettings({ sshKeys: [`# team\r\n${KEY} a\r\n${KEY} b\r\n`] }, [`${KEY} b`, KEY]);
    expect(sshKeys).toEqual([`${KEY} a`, `${KEY} b`, KEY]);
  });
});
