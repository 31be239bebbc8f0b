import { describe, expect, it } from 'vitest';
import { checkOffSite } from './rules-off-site';
import { ConfigSchema } from './schema';

const s3 = {
  endpoint: 'https://s3.example.com',
  bucket: 'backups',
  access_key_id: 'AK',
  secret_access_key_path: '/etc/quorate/s3-secret',
};
const problemsOf = (backup: object): string[] =>
  checkOffSite(ConfigSchema.parse({ workers: { backup: { enabled: true, dir: '/b', ...backup } } })).map(
    ({ key, rule }) => `${key} ${rule}`,
  );

describe('an object store for copies', () => {
  it('may be any that is reached over TLS, or one on this very host', () => {
    expect(problemsOf({})).toEqual([]);
    expect(problemsOf({ s3 })).toEqual([]);
    expect(problemsOf({ s3: { ...s3, endpoint: 'http://127.0.0.1:9000', prefix: 'a/b.c/' } })).toEqual([]);
    expect(problemsOf({ s3: { ...s3, endpoint: 'http://[::1]:9000/' } })).toEqual([]);
  });

  it('takes path style and the usual region when nothing else is said', () => {
    const { workers } = ConfigSchema.parse({ workers: { backup: { s3 } } });
    expect(workers.backup.s3).toMatchObject({ path_style: true, region: 'us-east-1', prefix: '' });
  });

  it.each<[string, object, RegExp]>([
    ['plain HTTP to another host', { endpoint: 'http://10.0.0.9:9000' }, /s3\.endpoint must be an https URL/],
    ['no URL', { endpoint: 's3.example.com' }, /s3\.endpoint must be an https URL/],
    ['credentials in the URL', { endpoint: 'https://me:it@s3.example.com' }, /must not contain a username or password/],
    ['the bucket in the URL', { endpoint: 'https://s3.example.com/backups' }, /use bucket and prefix instead/],
    ['a bucket that cannot be', { bucket: 'Backups' }, /s3\.bucket must be a valid bucket name/],
    [
      'a prefix that is no directory',
      { prefix: 'quorate' },
      /s3\.prefix must be empty or a relative path that ends with a slash/,
    ],
    ['a prefix that begins with a slash', { prefix: '/quorate/' }, /s3\.prefix must be empty/],
    ['a way up', { prefix: 'a/../b/' }, /must not contain "\." or "\.\."/],
    ['two secrets', { secret_access_key: 'x' }, /secret_access_key cannot be set together with/],
    ['no secret', { secret_access_key_path: undefined }, /secret_access_key_path is required unless/],
  ])('refuses %s', (_title, part, message) => {
    const found = problemsOf({ s3: { ...s3, ...part } });
    expect(found).toHaveLength(1);
    expect(found[0]).toMatch(message);
  });

  it('needs no directory of its own choice', () => {
    expect(problemsOf({ dir: '', s3 })).toEqual([]);
    expect(problemsOf({ enabled: false, s3 })).toEqual([]);
  });
});

describe('a sign of life', () => {
  it.each(['https://hc.example.com/ping/1f2e', 'https://user:secret@hc.example.com/', 'http://localhost:8000/x?y=1'])(
    'may go to %s',
    (url) => {
      expect(problemsOf({ ping_url: url })).toEqual([]);
    },
  );

  it.each(['http://hc.example.com/ping', 'ftp://127.0.0.1/', 'hc.example.com'])('may not go to %s', (url) => {
    expect(problemsOf({ ping_url: url })).toEqual([
      'workers.backup.ping_url must be an https URL (http is allowed only for loopback addresses)',
    ]);
  });

  it('is refused where no backups are taken: silence would mean nothing', () => {
    expect(problemsOf({ enabled: false, ping_url: 'https://hc.example.com/' })).toEqual([
      'workers.backup.ping_url requires workers.backup.enabled, because the URL is only requested after a backup',
    ]);
  });
});
