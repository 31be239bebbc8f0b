import { describe, expect, it } from 'vitest';
import { parseProxySettings } from './proxy-settings';

const proxyFor = (variables: Record<string, string>, url: string) =>
  parseProxySettings(variables).proxyFor(new URL(url));

describe('proxy variables', () => {
  it('choose the proxy by the scheme of the URL, and prefer lowercase names', () => {
    const variables = {
      HTTP_PROXY: 'plain.test:3128',
      HTTPS_PROXY: 'http://upper.test',
      https_proxy: 'https://lower.test:8443/',
      http_proxy: '',
    };
    expect(proxyFor(variables, 'http://a.test')).toMatchObject({
      origin: 'http://plain.test:3128',
      variable: 'HTTP_PROXY',
    });
    expect(proxyFor(variables, 'https://a.test')).toMatchObject({
      origin: 'https://lower.test:8443',
      variable: 'https_proxy',
    });
    expect(proxyFor({ HTTP_PROXY: 'plain.test:3128' }, 'https://a.test')).toBeNull();
  });

  it.each([
    ['', 'https://localhost', true],
    ['', 'https://127.0.0.9', true],
    ['', 'https://[::1]', true],
    ['', 'https://a.test', false],
    ['*', 'https://a.test', true],
    ['x.test, A.test', 'https://a.test.', true],
    ['x.test a.test', 'https://b.a.test', true],
    ['.a.test', 'https://a.test', true],
    ['*.a.test', 'https://b.a.test', true],
    ['a.test', 'https://nota.test', false],
    ['a.test:443', 'https://a.test', true],
    ['a.test:8443', 'https://a.test', false],
    ['10.0.0.0/8', 'https://10.2.3.4', true],
    ['10.0.0.0/8', 'https://[::ffff:10.2.3.4]', true],
    ['10.0.0.0/8,10.0.0.0/99,10.0.0.0/', 'https://11.2.3.4', false],
    ['3.4', 'https://10.2.3.4', false],
    ['2001:db8:0::1', 'https://[2001:db8::1]', true],
    ['[2001:db8::1]:9000', 'https://[2001:db8::1]:9000', true],
    ['2001:db8::/32', 'https://[2001:db8:1::1]', true],
  ])('with NO_PROXY="%s", %s is direct: %s', (NO_PROXY, url, isDirect) => {
    expect(proxyFor({ HTTPS_PROXY: 'http://proxy.test', NO_PROXY }, url) === null).toBe(isDirect);
  });

  it('decode credentials and keep them out of the summary', () => {
    const settings = parseProxySettings({
      HTTPS_PROXY: 'http://corp%5Cada:p%40ss@proxy.test:3128',
      no_proxy: 'a.test',
    });
    expect(settings.proxyFor(new URL('https://b.test'))?.authorization).toEqual({
      'proxy-authorization': `Basic ${btoa('corp\\ada:p@ss')}`,
    });
    expect(settings.summary).toEqual({ HTTPS_PROXY: 'http://proxy.test:3128', no_proxy: 'a.test' });
  });

  it.each([
    'socks5://ada:hunter2@proxy.test',
    'http://ada:hunter2%@proxy.test',
    'http://hunter2:12/34@proxy.test',
    'http://ada:hunter2#@proxy.test',
  ])('fail requests instead of sending them directly if the value is %s', (HTTPS_PROXY) => {
    const settings = parseProxySettings({ HTTPS_PROXY });
    expect(() => settings.proxyFor(new URL('https://a.test'))).toThrow('HTTPS_PROXY is not a valid proxy URL');
    expect(settings.problems).toHaveLength(1);
    expect(JSON.stringify(settings)).not.toContain('hunter2');
  });
});
