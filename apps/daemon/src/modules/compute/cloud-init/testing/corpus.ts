/** The documents that the unit tests and the differential test share, and a generator of mistakes in them. */
import { gzipSync } from 'node:zlib';

export const CORPUS_MAC = '52:54:00:00:00:01';

/** Documents that PyYAML accepts, with their values. YAML 1.2 rejects most of them, or reads them differently. */
export const VALID_YAML: readonly (readonly [string, unknown])[] = [
  ['runcmd:\n- [su, -, ada, -c, id]\n', { runcmd: [['su', '-', 'ada', '-c', 'id']] }],
  ['a:\n  b: "one\ntwo"\n', { a: { b: 'one two' } }],
  ['a:\n  b: [\n1,\n2\n]\n', { a: { b: [1, 2] } }],
  ['a: "b"#c\nd: [e]#f\n', { a: 'b', d: ['e'] }],
  [
    'a: [y, n, yes, Off, 0644, 0o644, 1e3, 1_0, 22:22, 08]',
    { a: ['y', 'n', true, false, 420, '0o644', '1e3', 10, 1342, '08'] },
  ],
  ['a: [http://b:80/c, {d:e}, "f":g, ? h]', { a: ['http://b:80/c', { 'd:e': null }, { f: 'g' }, { h: null }] }],
  ['a: &x {b: 1}\nc:\n  <<: [*x, {b: 2, d: 3}]\n  e: 4\n', { a: { b: 1 }, c: { b: 1, d: 3, e: 4 } }],
  ['a: >-\n  b\n  c\n\n   d\ne: |+\n  \tf\n\ng: |2\n    h\n', { a: 'b c\n\n d', e: '\tf\n\n', g: '  h\n' }],
  ["%YAML 1.1\n---\na: 'it''s'\nb: !!str 1\nc: \"\\x41\\u00e9\\\n  \\ \"\n...\n", { a: "it's", b: '1', c: 'Aé ' }],
  ['a: 1\r\na: b\r\n  c # d\r\n', { a: 'b c' }],
  ['? a\n: - b\n  - c: ~\n    d:\n=: -.5\n', { a: ['b', { c: null, d: null }], '=': '-.5' }],
];

/** Documents that PyYAML rejects, with a part of Quorate's explanation. YAML 1.2 allows most of them. */
export const INVALID_YAML: readonly (readonly [string, string])[] = [
  ['packages:\n- git\t\n', 'tab'],
  ['a:\tb', 'tab'],
  ['a: b\tc', 'tab'],
  ['a: b\n\t\nc: d', 'tab'],
  ['a: [curl, http://b/?c=d]', 'missing'],
  ['a: &x 1\nb: &x 2', 'defined twice'],
  ['a: &x.y 1', 'anchor'],
  ['a: 2027-02-30', 'date'],
  ['a: [test, b, =, c]', '"=" without quotes'],
  ['a: {{ b }}', '"{{" without quotes'],
  ['a: "\x1b[0m"', 'control character'],
  ['a: "\\d"', 'escape'],
  ['a: b\n---\nc: d', 'second document'],
  ['a: b\n---\n', 'second document'],
  ['<<: b', 'merge'],
  [': a', 'unexpected'],
  [`${'a'.repeat(1_100)}: b`, 'unexpected'],
];

export const CLOUD_CONFIGS = [
  `#cloud-config
users:
  - default
  - name: ada # The administrator
    groups: [sudo, "adm"]
    lock_passwd: no
    expiredate: 2031-01-31
runcmd:
- [sh, -c, 'echo "a" > /b']
- echo a:b
  && true
- "printf '%s\\n' c"
`,
  `#cloud-config
write_files:
  - &file
    path: /etc/a
    permissions: 0644
    content: |
      #!/bin/sh

        echo é
  - {<<: *file, content: !!binary aGk=, append: true}
final_message: >
  It took
  1.50 seconds
`,
];

export const NETWORK_CONFIGS = [
  `version: 2
ethernets:
  lan:
    match: {macaddress: "${CORPUS_MAC}"}
    set-name: eth0
    addresses: [10.92.0.3/16]
    routes:
      - {to: 0.0.0.0/0, via: 10.92.0.1}
`,
  `network:
  version: 2
  ethernets:
    all: {match: {name: "e*"}}
  bonds:
    bond0: {interfaces: [all], dhcp4: yes}
`,
  `network:
  version: 1
  config:
    - type: physical
      name: eth0
      mac_address: "${CORPUS_MAC}"
      subnets:
        - {type: static, address: 10.92.0.3/16, gateway: 10.92.0.1}
    - {type: nameserver, address: [10.92.0.1]}
`,
];

/** Returns a MIME message with one part. */
export const toMime = (type: string, content: string | Buffer): string =>
  `Content-Type: multipart/mixed;\r\n boundary="=b="\r\nMIME-Version: 1.0\r\n\r\n--=b=\r\nContent-Type: ${type}\r\n` +
  `Content-Transfer-Encoding: base64\r\n\r\n${Buffer.from(content).toString('base64')}\r\n--=b=--\r\n`;

const HEADERS = [
  ...['#cloud-config', '\n  #Cloud-Config', '#cloud-configs', '#cloud-config # a', '# cloud-config', '#cloud_config'],
  ...['\ufeff#cloud-config', '---\n#cloud-config', '#!/bin/sh', '#cloud-boothook', '##template: jinja', ''],
];
const TYPES = [
  'text/cloud-config',
  'Text/Plain; charset=utf-8',
  'text/x-shellscript',
  'text/yaml',
  'application/x-gzip',
];

/** Returns every combination of a header, a MIME type and compression around one cloud-config document. */
export const listContainers = (): Buffer[] => {
  const plain = HEADERS.map((header) => `${header}\nhostname: web\n`);
  const parts = plain.flatMap((text) => [text, gzipSync(text)]);
  const toArchive = (entry: unknown) => `#cloud-config-archive\n${JSON.stringify([entry])}`;
  const messages = [
    ...parts,
    ...TYPES.flatMap((type) => parts.map((part) => toMime(type, part))),
    ...plain.flatMap((content) => [content, { content }, { content, type: 'text/cloud-config' }].map(toArchive)),
    toMime('text/cloud-config', 'hostname: web').replace('MIME-Version: 1.0\r\n', ''),
    'MIME-Version: 1.0\nContent-Type: text/cloud-config\nContent-Transfer-Encoding: quoted-printable\n\nhost=\nname: =77eb',
    Buffer.concat([gzipSync('#cloud-config\n'), gzipSync('hostname: web')]),
    Buffer.concat([gzipSync('#cloud-config\nhostname: web'), Buffer.from('\n')]),
    Buffer.concat([gzipSync('#cloud-config\nhostname: web'), Buffer.alloc(8)]),
  ];
  return messages.flatMap((message) => [Buffer.from(message), gzipSync(message)]);
};

const INSERTIONS = [
  ...' \t\n\r:-,?[]{}#&*!|>\'"%@`\\=0._',
  ...[
    ': ',
    '- ',
    '? ',
    '\n ',
    '\n  ',
    '\n- ',
    ' #',
    '\n---\n',
    '\n...\n',
    '&a ',
    '*a',
    '<<',
    '|-\n',
    '>1\n',
    '\x85',
    '🔑',
  ],
];

/** Returns `count` copies of the documents, each with one to three small edits. The same seed gives the same copies. */
export const mutate = (documents: readonly string[], count: number, seed: number): string[] => {
  let state = seed;
  const random = (limit: number): number => {
    state = (state * 48_271) % 2_147_483_647;
    return state % limit;
  };
  return Array.from({ length: count }, () => {
    const characters = [...(documents[random(documents.length)] ?? '')];
    for (let edits = random(3); edits >= 0; edits -= 1) {
      const insertion = random(4) === 0 ? '' : (INSERTIONS[random(INSERTIONS.length)] ?? '');
      characters.splice(random(characters.length + 1), random(3), insertion);
    }
    return characters.join('');
  });
};

export const IGNITION_CONFIG = {
  ignition: { version: '3.3.0' },
  passwd: { users: [{ name: 'core', uid: 1_000, sshAuthorizedKeys: ['ssh-ed25519 AAAA'], groups: ['docker'] }] },
  storage: {
    files: [{ path: '/etc/a', mode: 420, overwrite: true, contents: { source: 'data:,hunter2' } }],
    directories: [{ path: '/etc/b' }],
    links: [{ path: '/etc/c', target: '/etc/a' }],
  },
  systemd: { units: [{ name: 'a.service', enabled: true, contents: '[Install]\nWantedBy=multi-user.target\n' }] },
};

const JSON_VALUES = [
  undefined,
  null,
  true,
  -1,
  420,
  644.5,
  5_000,
  '',
  'etc/a',
  '/a',
  'file:///a',
  '3.3',
  [],
  {},
  [null],
];

/** Returns the copies of a JSON value in which one value is replaced, removed or repeated, or one key is renamed. */
export const listJsonVariants = (value: unknown): unknown[] => {
  if (Array.isArray(value))
    return [...JSON_VALUES, [...value, ...value], ...listJsonVariants(value[0]).map((item) => [item])];
  if (typeof value !== 'object' || value === null) return JSON_VALUES;
  const variants = Object.entries(value).flatMap(([key, item]) => [
    ...listJsonVariants(item).map((variant) => ({ ...value, [key]: variant })),
    ...[key.toUpperCase(), `${key}s`].map((name) => ({ ...value, [key]: undefined, [name]: item })),
  ]);
  return [...JSON_VALUES, ...variants];
};
