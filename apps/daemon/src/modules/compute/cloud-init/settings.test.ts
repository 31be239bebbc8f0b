import { gzipSync } from 'node:zlib';
import { DEFAULT_NETWORK } from '@quorate/core/compute/network';
import { type SeedSettings, SeedSettingsSchema } from '@quorate/core/compute/seed-calls';
import { describe, expect, it } from 'vitest';
import { seedParser, toSeedSettings } from './settings';

const MAC = '52:54:00:00:00:01';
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
const mime = (type: string, content: string | Buffer) =>
  `Content-Type: multipart/mixed;\r\n boundary="=b="\r\nMIME-Version: 1.0\r\n\r\n--=b=\r\nContent-Type: ${type}\r\n` +
  `Content-Transfer-Encoding: base64\r\n\r\n${Buffer.from(content).toString('base64')}\r\n--=b=--\r\n`;

describe('user data', () => {
  it.each([
    '#cloud-config\r\npackages: [nginx]\r\npackages: [git]\r\nbootcmd: [ls]\r\nusers: [{name: bob}]\r\n',
    '\n#cloud-config\nssh_authorized_keys: [other]\nwrite_files: [{content: !!binary AAAA}]',
    '#cloud-config\n',
    '#!/bin/sh\necho MIME-Version: 1.0',
    Buffer.from('#!/bin/sh\nexit\n\xff\x00', 'latin1'),
    '#include\nhttps://example.com/a',
    '#cloud-boothook\n#!/bin/sh',
    '## template: jinja\n#cloud-config\n{% if a %}b: {{ c }}{% endif %}',
    '#cloud-config-archive\n- type: text/cloud-boothook\n  content: ls\n- content: "a: b"\n- "#!/bin/sh"',
    gzipSync('#cloud-config\na: b'),
    gzipSync(`#!/bin/sh\n${' '.repeat(2 ** 20)}`),
    mime('text/cloud-config', 'a: b'),
    gzipSync(mime('application/x-gzip', gzipSync('#!/bin/sh'))),
  ])('accepts format %# without a warning', (data) => expect(getWarnings(withUserData(data))).toEqual([]));

  it.each([
    ['packages: [hunter2]', 'has no header'],
    ['# cloud-config\na: hunter2', 'has no header'],
    ['\ufeff#cloud-config\na: hunter2', 'byte order mark'],
    ['#cloud-config\npassword: "hunter2', 'line 2'],
    ['#cloud-config\npassword: !hunter2', 'not valid YAML'],
    ['#cloud-config\npassword: *hunter2', 'alias'],
    ['#cloud-config\n- hunter2', 'mapping'],
    ['#!/bin/sh\r\necho hunter2', 'Windows line endings'],
    [gzipSync('#cloud-config\na: hunter2').subarray(0, 20), 'corrupt gzip'],
    [gzipSync(mime('text/cloud-config', 'a: [hunter2')), 'A part of the user data is not valid YAML'],
    [mime('text/cloud-config', 'a: b').replace('"=b="', 'other'), 'without parts'],
  ])('rejects mistake %# without quoting it, unless that is allowed', (data, message) => {
    expect(() => getWarnings(withUserData(data))).toThrow(message);
    expect(() => getWarnings(withUserData(data))).not.toThrow('hunter2');
    expect(getWarnings(withUserData(data), true)).toEqual(['USER_DATA_INVALID']);
  });

  it.each([
    'vendor_data: {enabled: no}',
    'user: bob',
    'user: {ssh_authorized_keys: [other]}',
    'users: [{name: ada, ssh_authorized_keys: [other]}]',
  ])('warns that "%s" conflicts with the keys', (config) =>
    expect(getWarnings(withUserData(gzipSync(mime('text/cloud-config', config))))).toEqual(['USER_DATA_CONFLICT']),
  );

  it.each([
    ['packages: [nginx]', ['NO_LOGIN']],
    ['{users: [bob], ssh_authorized_keys: [key]}', ['NO_LOGIN']],
    ['ssh_authorized_keys: [key]', []],
    ['users: [{name: bob, ssh_authorized_keys: [key]}]', []],
  ])('without keys from Quorate, "%s" causes the warnings %j', (config, codes) =>
    expect(getWarnings({ sshKeys: [], ...withUserData(`#cloud-config\n${config}`) })).toEqual(codes),
  );
});

describe('a network configuration', () => {
  it.each([
    ['{version: 2, ethernets: {all: {match: {name: "e*"}, dhcp4: true}}}', 0],
    [`network: {version: 1, config: [{type: physical, name: a, mac_address: "${MAC}", subnets: [{type: dhcp}]}]}`, 0],
    ['{version: 2, ethernets: {eth0: {dhcp4: true}}}', 1],
    ['{version: 2, ethernets: {all: {match: {name: "e*"}, addresses: [192.0.2.1/24]}}}', 1],
    ['network: {config: disabled}', 1],
  ])('%s has %i warnings', (networkConfig, count) => expect(getWarnings({ networkConfig })).toHaveLength(count));

  it.each([
    ['{version: 2, ethernets: {a: {match: {macaddress: "52:54:00:00:00:02"}}}}', 'matches no NIC'],
    ['{version: 1, config: []}', 'matches no NIC'],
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
