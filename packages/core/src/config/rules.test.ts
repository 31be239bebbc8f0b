import { describe, expect, it } from 'vitest';
import type * as z from 'zod';
import { formatJoinToken } from '../join/token';
import { checkRules } from './rules';
import { ConfigSchema } from './schema';

type Input = z.input<typeof ConfigSchema>;

const validate = (input: Input): string[] =>
  checkRules(ConfigSchema.parse(input)).map(
    ({ key, value, rule }) => `${key} = ${value === undefined ? '(missing)' : JSON.stringify(value)}: ${rule}`,
  );

const FINGERPRINT = `sha256:${'ab'.repeat(32)}`;
const join = { cp_url: 'https://10.0.0.10:8443', token_path: '/etc/quorate/token', ca_fingerprint: FINGERPRINT };
const TOKEN = formatJoinToken({ id: 'abcdefghij', secret: new Uint8Array(32) });
const twoMembers = 'n0=https://10.0.0.10:2380,n1=https://10.0.0.11:2380';

describe('checkRules accepts', () => {
  it.each<[string, Input]>([
    ['the defaults', {}],
    ['a join with a token file', { etcd: { mode: 'join', name: 'n2' }, cluster_join: join }],
    [
      'a join with an inline token and several addresses',
      {
        etcd: { mode: 'join' },
        cluster_join: {
          cp_url: 'https://10.0.0.10:8443, https://[fd00::1]:8443',
          token: TOKEN,
          ca_fingerprint: FINGERPRINT,
        },
      },
    ],
    ['leftover join settings in single mode', { cluster_join: { cp_url: 'https://h:8443' } }],
    ['restore_from in single mode', { etcd: { restore_from: '/b/a.db' } }],
    ['a bootstrap with peer_url auto', { etcd: { mode: 'bootstrap', name: 'n1', initial_cluster: twoMembers } }],
    [
      'a bootstrap list that contains this member',
      { etcd: { mode: 'bootstrap', name: 'n1', peer_url: 'https://10.0.0.11:2380', initial_cluster: twoMembers } },
    ],
    [
      'custom TLS files',
      { listeners: { public: { tls: 'files', cert_file: '/tls/cert.pem', key_file: '/tls/key.pem' } } },
    ],
    ['plain HTTP on loopback', { listeners: { public: { address: '127.0.0.1:8080', tls: 'off' } } }],
    [
      'proxies with addresses and networks',
      { listeners: { public: { behind_proxy: true, proxies: '203.0.113.7, 10.1.0.0/16,fd00::/8' } } },
    ],
    [
      'plain HTTP behind a proxy',
      { listeners: { public: { tls: 'off', behind_proxy: true, advertise_url: 'http://10.0.0.1:80' } } },
    ],
    [
      'an election timeout of more than five heartbeats',
      { etcd: { heartbeat_interval: '100ms', election_timeout: '501ms' } },
    ],
    ['an HTTP client URL with the address of the host', { etcd: { client_url: 'http://10.0.0.12:2379' } }],
    [
      'equal ports on different addresses',
      {
        etcd: { peer_url: 'https://127.0.0.11:2380', client_url: 'https://127.0.0.1:2379' },
        listeners: { public: { address: '127.0.0.12:2380' }, replica: { address: '127.0.0.11:2379' } },
      },
    ],
    [
      'ports that the system chooses',
      { listeners: { public: { address: '127.0.0.1:0' }, replica: { address: '127.0.0.1:0' } } },
    ],
  ])('%s', (_title, input) => {
    expect(validate(input)).toEqual([]);
  });
});

describe('checkRules rejects', () => {
  it.each<[string, Input, RegExp]>([
    [
      'join mode without cluster_join',
      { etcd: { mode: 'join' } },
      /^cluster_join = \(missing\): is required in join mode/,
    ],
    [
      'a join without a CA fingerprint',
      { etcd: { mode: 'join' }, cluster_join: { ...join, ca_fingerprint: undefined } },
      /^cluster_join\.ca_fingerprint = \(missing\): is required in join mode/,
    ],
    [
      'a malformed CA fingerprint',
      { etcd: { mode: 'join' }, cluster_join: { ...join, ca_fingerprint: 'AB:CD' } },
      /ca_fingerprint = "AB:CD": must be "sha256:" followed by 64/,
    ],
    [
      'both token and token_path',
      { etcd: { mode: 'join' }, cluster_join: { ...join, token: TOKEN } },
      /cluster_join\.token = "qrt_join_.*": cannot be set together with cluster_join\.token_path/,
    ],
    [
      'neither token nor token_path',
      { etcd: { mode: 'join' }, cluster_join: { ...join, token_path: undefined } },
      /token_path = \(missing\): is required in join mode unless cluster_join\.token is set/,
    ],
    [
      'a token with a wrong character',
      { cluster_join: { ...join, token_path: undefined, token: TOKEN.replace('aaaa', 'aaba') } },
      /token = .* is not a valid join token/,
    ],
    [
      'a token in token_path',
      { cluster_join: { ...join, token_path: TOKEN } },
      /token_path = .* must be the path of a file/,
    ],
    [
      'an HTTP cp_url',
      { etcd: { mode: 'join' }, cluster_join: { ...join, cp_url: 'http://10.0.0.10:8443' } },
      /cp_url = "http:\/\/10\.0\.0\.10:8443": must use https to protect the join token/,
    ],
    [
      'a cp_url without port',
      { cluster_join: { ...join, cp_url: 'https://10.0.0.10' } },
      /cp_url .* must be a comma-separated list of replica listener URLs/,
    ],
    ['a malformed second cp_url', { cluster_join: { ...join, cp_url: 'https://h:8443,nonsense' } }, /cp_url/],
    [
      'a join timeout of zero',
      { cluster_join: { ...join, timeout: '0s' } },
      /timeout = "0ms": must be between 1s and 1h/,
    ],
    [
      'a bootstrap without the list',
      { etcd: { mode: 'bootstrap' } },
      /etcd\.initial_cluster = \(missing\): is required in bootstrap mode/,
    ],
    [
      'a bootstrap list without this member',
      { etcd: { mode: 'bootstrap', name: 'n9', initial_cluster: twoMembers } },
      /must include this member: etcd\.name is n9, but the list contains n0, n1/,
    ],
    [
      'a bootstrap list with a different URL for this member',
      { etcd: { mode: 'bootstrap', name: 'n1', peer_url: 'https://10.0.0.99:2380', initial_cluster: twoMembers } },
      /etcd\.peer_url = "https:\/\/10\.0\.0\.99:2380": must match the URL of n1 in etcd\.initial_cluster \(https:\/\/10\.0\.0\.11:2380\)/,
    ],
    [
      'a bootstrap with peer_url auto and a name in the list',
      { etcd: { mode: 'bootstrap', name: 'n1', initial_cluster: 'n1=https://n1.example:2380' } },
      /etcd\.peer_url = "auto": must match the URL/,
    ],
    [
      'restore_from in bootstrap mode',
      { etcd: { mode: 'bootstrap', restore_from: '/b/a.db' } },
      /etcd\.restore_from .*: cannot be set when etcd\.mode is bootstrap/,
    ],
    [
      'a relative restore_from path',
      { etcd: { restore_from: 'a.db' } },
      /etcd\.restore_from .*: must be the absolute path/,
    ],
    [
      'initial_cluster outside of bootstrap mode',
      { etcd: { initial_cluster: twoMembers } },
      /initial_cluster .*: cannot be set when etcd\.mode is single/,
    ],
    [
      'a name twice in the list',
      {
        etcd: {
          mode: 'bootstrap',
          name: 'n0',
          peer_url: 'https://a:1',
          initial_cluster: 'n0=https://a:1,n0=https://b:1',
        },
      },
      /the name n0 appears more than once/,
    ],
    [
      'a URL twice in the list',
      {
        etcd: {
          mode: 'bootstrap',
          name: 'n0',
          peer_url: 'https://a:1',
          initial_cluster: 'n0=https://a:1,n1=https://A:1',
        },
      },
      /the URL https:\/\/a:1 appears more than once/,
    ],
    [
      'an HTTP URL in the list',
      {
        etcd: {
          mode: 'bootstrap',
          name: 'n0',
          peer_url: 'https://a:1',
          initial_cluster: 'n0=https://a:1,n1=http://b:1',
        },
      },
      /the URL of n1 \("http:\/\/b:1"\) must use https/,
    ],
    [
      'a malformed initial_cluster',
      { etcd: { mode: 'bootstrap', initial_cluster: 'n0' } },
      /one name=https:\/\/host:port entry per member/,
    ],
    [
      'a bad name in the list',
      {
        etcd: {
          mode: 'bootstrap',
          name: 'n0',
          peer_url: 'https://a:1',
          initial_cluster: 'n0=https://a:1,-x=https://b:1',
        },
      },
      /"-x" is not a valid member name/,
    ],
    [
      'an HTTP peer URL',
      { etcd: { peer_url: 'http://10.0.0.12:2380' } },
      /etcd\.peer_url = "http:\/\/10\.0\.0\.12:2380": must use https, because peer traffic always uses mutual TLS/,
    ],
    ['a peer URL with a path', { etcd: { peer_url: 'https://10.0.0.12:2380/raft' } }, /must not contain a path/],
    ['a peer URL without port', { etcd: { peer_url: 'https://10.0.0.12' } }, /must be https:\/\/host:port/],
    [
      'a wildcard peer URL',
      { etcd: { peer_url: 'https://0.0.0.0:2380' } },
      /must be an address that the other replicas can reach/,
    ],
    ['a client URL with a path', { etcd: { client_url: 'http://10.0.0.12:2379/v3' } }, /must be a URL with a host and/],
    [
      'a listener on the loopback port that serves the client URL',
      { etcd: { client_url: 'http://10.0.0.12:2379' }, listeners: { public: { address: '127.0.0.1:2379' } } },
      /must not use the same address and port as etcd\.client_url/,
    ],
    [
      'an election timeout of exactly five heartbeats',
      { etcd: { heartbeat_interval: '100ms', election_timeout: '500ms' } },
      /election_timeout = "500ms": must be more than 5 × etcd\.heartbeat_interval \(5 × 100ms = 500ms\)/,
    ],
    [
      'a heartbeat interval without an election timeout',
      { etcd: { heartbeat_interval: '100ms' } },
      /election_timeout = \(missing\): must be set together with etcd\.heartbeat_interval/,
    ],
    [
      'an election timeout without a heartbeat interval',
      { etcd: { election_timeout: '1s' } },
      /heartbeat_interval = \(missing\): must be set together/,
    ],
    [
      'an election timeout above the etcd maximum',
      { etcd: { heartbeat_interval: '1s', election_timeout: '51s' } },
      /must be at most 50s, the maximum that etcd accepts/,
    ],
    [
      'a listen address without a host',
      { listeners: { public: { address: '8080' } } },
      /listeners\.public\.address = "8080": must be host:port/,
    ],
    [
      'an advertised path',
      { listeners: { replica: { advertise_url: 'https://h:8443/x' } } },
      /listeners\.replica\.advertise_url .* must be auto or https:\/\/host:port/,
    ],
    [
      'an advertised HTTP URL for a TLS listener',
      { listeners: { public: { advertise_url: 'http://h:8080' } } },
      /must use https, because listeners\.public\.tls is auto/,
    ],
    [
      'plain HTTP on all addresses',
      { listeners: { public: { tls: 'off' } } },
      /listeners\.public\.tls = "off": must be auto or files, because listeners\.public\.address \[::\]:8080 is reachable/,
    ],
    [
      'a hostname as a proxy',
      { listeners: { public: { behind_proxy: true, proxies: 'proxy.example' } } },
      /proxies = "proxy\.example": must be an IP address or CIDR range/,
    ],
    [
      'proxies without behind_proxy',
      { listeners: { public: { proxies: '10.0.0.1' } } },
      /proxies = "10\.0\.0\.1": cannot be set unless .*behind_proxy is true/,
    ],
    [
      'a missing TLS key file',
      { listeners: { public: { tls: 'files', cert_file: '/tls/cert.pem' } } },
      /listeners\.public\.key_file = \(missing\): is required when listeners\.public\.tls is files/,
    ],
    [
      'TLS files that would not be used',
      { listeners: { public: { cert_file: '/tls/cert.pem' } } },
      /listeners\.public\.cert_file = "\/tls\/cert\.pem": cannot be set when listeners\.public\.tls is auto/,
    ],
    [
      'one file for certificate and key',
      { listeners: { public: { tls: 'files', cert_file: '/tls/all.pem', key_file: '/tls/all.pem' } } },
      /listeners\.public\.key_file = .* must not be the same file as listeners\.public\.cert_file/,
    ],
    [
      'a plain advertised URL with TLS files',
      { listeners: { public: { tls: 'files', cert_file: '/a', key_file: '/b', advertise_url: 'http://h:8080' } } },
      /must use https, because listeners\.public\.tls is files/,
    ],
    [
      'one port for two listeners',
      { listeners: { replica: { address: '127.0.0.1:8080' } } },
      /listeners\.replica\.address = "127\.0\.0\.1:8080": must not use the same address and port as listeners\.public\.address \(\[::\]:8080\)/,
    ],
    [
      'the peer port for a listener',
      { listeners: { public: { address: '0.0.0.0:2380' } } },
      /must not use the same address and port as etcd\.peer_url \(auto\)/,
    ],
    [
      'the client port for the peer',
      { etcd: { peer_url: 'https://127.0.0.1:2379' } },
      /etcd\.client_url .* must not use the same address and port as etcd\.peer_url/,
    ],
    [
      'an etcd data directory that equals data_dir',
      { data_dir: '/d/', etcd: { data_dir: '/d' } },
      /etcd\.data_dir = "\/d": must not be data_dir itself/,
    ],
    [
      'one file for certificate and key',
      { cluster_ca: { cert_file: '/a', key_file: '/a' } },
      /must not be the same file as cluster_ca\.cert_file/,
    ],
    [
      'a CA certificate without its key',
      { cluster_ca: { cert_file: '/a' } },
      /cluster_ca\.key_file = \(missing\): must be set together with cluster_ca\.cert_file/,
    ],
    [
      'evict_after that is not longer than promote_interval',
      { membership: { evict_after: '15s' } },
      /evict_after = "15s": must be longer than membership\.promote_interval \(15s\)/,
    ],
    [
      'a promote_interval of zero',
      { membership: { promote_interval: '0s' } },
      /promote_interval = "0ms": must be between 100ms and 10m/,
    ],
    [
      'a backup interval of zero',
      { workers: { backup: { interval: '0s' } } },
      /workers\.backup\.interval = "0ms": must be greater than zero/,
    ],
    [
      'a retention of zero',
      { workers: { backup: { retention: 0 } } },
      /workers\.backup\.retention = 0: must be at least 1/,
    ],
    ['a negative retention', { workers: { backup: { retention: -1 } } }, /must be at least 1/],
    [
      'a relative backup directory',
      { workers: { backup: { enabled: true, dir: 'b' } } },
      /dir = "b": must be an absolute directory path/,
    ],
    [
      'a backup directory with ".."',
      { workers: { backup: { dir: '/srv/../etc' } } },
      /must be an absolute directory path/,
    ],
    [
      'a backup directory inside the etcd data directory',
      { data_dir: '/d', workers: { backup: { enabled: true, dir: '/d/etcd/b' } } },
      /inside the etcd data directory/,
    ],
    [
      'a backup directory that equals data_dir',
      { data_dir: '/d/', workers: { backup: { enabled: true, dir: '/d' } } },
      /must not be data_dir itself/,
    ],
    [
      'a target_age of zero',
      { workers: { backup: { target_age: '0s' } } },
      /target_age = "0ms": must be greater than zero/,
    ],
  ])('%s', (_title, input, message) => {
    expect(validate(input).join('\n')).toMatch(new RegExp(message, 'm'));
  });

  it('several invalid keys at once, with one problem for each', () => {
    expect(
      validate({
        etcd: { peer_url: 'http://h:2380', client_url: 'h:2379' },
        workers: { backup: { retention: -3 } },
      }),
    ).toHaveLength(3);
  });
});
