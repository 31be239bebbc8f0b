import { describe, expect, it } from 'vitest';
import { checkOffSite } from './rules-off-site';
import { ConfigSchema } from './schema';

const s3 = {
  endpoint: 'https://s3.example.com',
  bucket: 'backups',
  access_key_id: 'AK',
  secret_access_key_path: '/etc/quorate/s3-secret',
};
const validate = (backup: object): string[] =>
  checkOffSite(ConfigSchema.parse({ workers: { backup: { enabled: true, dir: '/b', ...backup } } })).map(
    ({ key, rule }) => `${key} ${rule}`,
  );

describe('workers.backup.s3', () => {
  it('accepts HTTPS endpoints, and HTTP endpoints on loopback', () => {
    expect(validate({})).toEqual([]);
    expect(validate({ s3 })).toEqual([]);
    expect(validate({ s3: { ...s3, endpoint: 'http://127.0.0.1:9000', prefix: 'a/b.c/' } })).toEqual([]);
    expect(validate({ s3: { ...s3, endpoint: 'http://[::1]:9000/' } })).toEqual([]);
  });

  it('defaults to path-style URLs and the region us-east-1', () => {
    const { workers } = ConfigSchema.parse({ workers: { backup: { s3 } } });
    expect(workers.backup.s3).toMatchObject({ path_style: true, region: 'us-east-1', prefix: '' });
  });

  it.each<[string, object, RegExp]>([
    ['plain HTTP to another host', { endpoint: 'http://10.0.0.9:9000' }, /s3\.endpoint must be an https URL/],
    ['an endpoint that is not a URL', { endpoint: 's3.example.com' }, /s3\.endpoint must be an https URL/],
    ['credentials in the URL', { endpoint: 'https://me:it@s3.example.com' }, /must not contain a username or password/],
    ['the bucket in the URL', { endpoint: 'https://s3.example.com/backups' }, /use bucket and prefix instead/],
    ['an invalid bucket name', { bucket: 'Backups' }, /s3\.bucket must be a valid bucket name/],
    [
      'a prefix without a trailing slash',
      { prefix: 'quorate' },
      /s3\.prefix must be empty or a relative path that ends with a slash/,
    ],
    ['a prefix that begins with a slash', { prefix: '/quorate/' }, /s3\.prefix must be empty/],
    ['a prefix with a ".." segment', { prefix: 'a/../b/' }, /must not contain "\." or "\.\."/],
    ['two secrets', { secret_access_key: 'x' }, /secret_access_key cannot be set together with/],
    ['no secret', { secret_access_key_path: undefined }, /secret_access_key_path is required unless/],
  ])('rejects %s', (_title, overrides, message) => {
    const problems = validate({ s3: { ...s3, ...overrides } });
    expect(problems).toHaveLength(1);
    expect(problems[0]).toMatch(message);
  });

  it('requires neither a custom backup directory nor enabled backups', () => {
    expect(validate({ dir: '', s3 })).toEqual([]);
    expect(validate({ enabled: false, s3 })).toEqual([]);
  });
});

describe('workers.backup.ping_url', () => {
  it.each(['https://hc.example.com/ping/1f2e', 'https://user:secret@hc.example.com/', 'http://localhost:8000/x?y=1'])(
    'accepts %s',
    (url) => {
      expect(validate({ ping_url: url })).toEqual([]);
    },
  );

  it.each(['http://hc.example.com/ping', 'ftp://127.0.0.1/', 'hc.example.com'])('rejects %s', (url) => {
    expect(validate({ ping_url: url })).toEqual([
      'workers.backup.ping_url must be an https URL (http is allowed only for loopback addresses)',
    ]);
  });

  it('is rejected if backups are disabled, because no ping would be sent', () => {
    expect(validate({ enabled: false, ping_url: 'https://hc.example.com/' })).toEqual([
      'workers.backup.ping_url requires workers.backup.enabled, because the URL is only requested after a backup',
    ]);
  });
});
