/**
 * Builds the arguments, files and environment for certbot. Secrets appear only in files and in the environment, because
 * every user of the host can read a process's arguments. No option name, path or variable name comes from a caller.
 */
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import type { AcmeSettings, DnsProvider } from '@quorate/core/api/acme';
import type { ForwardProxy, ProxySettings } from '@quorate/kit/proxy-settings';
import type { AcmeSecrets } from './settings';

/** The name of the certificate in certbot's configuration directory. */
export const CERTBOT_CERTIFICATE = 'quorate';

/** The API that each plugin calls. Dynamic updates (RFC 2136) do not use HTTP. */
const PROVIDER_APIS: Readonly<Record<DnsProvider, readonly string[]>> = {
  cloudflare: ['https://api.cloudflare.com'],
  rfc2136: [],
  route53: ['https://route53.amazonaws.com'],
};

export type AcmeOrder = { readonly settings: AcmeSettings; readonly secrets: AcmeSecrets };

/** One run of certbot. `files` maps the names of files in the working directory to their contents. */
export type CertbotRun = {
  readonly args: readonly string[];
  readonly files: Readonly<Record<string, string>>;
  readonly env: Readonly<Record<string, string>>;
};

/** Returns the options that keep all of certbot's files in `dir`. */
export const listDirectoryArgs = (dir: string): string[] =>
  ['config', 'work', 'logs'].map((name) => `--${name}-dir=${join(dir, name)}`);

/** Plans the run that creates an account. */
export const planRegistration = ({ settings, secrets }: AcmeOrder, dir: string): CertbotRun => ({
  args: [
    'register',
    '--agree-tos',
    '--no-eff-email',
    settings.email === undefined ? '--register-unsafely-without-email' : `--email=${settings.email}`,
    `--config=${join(dir, 'account.ini')}`,
  ],
  files: {
    'account.ini': toIni(settings.eab ? { 'eab-kid': settings.eab.keyId, 'eab-hmac-key': secrets.eab ?? '' } : {}),
  },
  env: {},
});

/** Plans the run that orders a certificate with an existing account. */
export const planIssuance = (order: AcmeOrder, dir: string): CertbotRun => {
  const challenge = planChallenge(order, dir);
  const domains = `--domains=${order.settings.domains.join(',')}`;
  return {
    ...challenge,
    args: ['certonly', `--cert-name=${CERTBOT_CERTIFICATE}`, '--key-type=ecdsa', domains, ...challenge.args],
  };
};

/**
 * Adds the ACME server, its CA and the proxy to a run.
 *
 * @throws AppError `HOST_UNREACHABLE` if the proxy variable of the daemon is invalid.
 */
export const withConnection = (
  run: CertbotRun,
  { directoryUrl, directoryCa, dns }: AcmeSettings,
  { dir, proxySettings }: { readonly dir: string; readonly proxySettings: ProxySettings },
): CertbotRun => {
  const urls = [directoryUrl, ...(dns ? PROVIDER_APIS[dns.provider] : [])].map((url) => new URL(url));
  const proxy = urls.map(proxySettings.proxyFor).find((found) => found !== null);
  const directHosts = urls.filter((url) => proxySettings.proxyFor(url) === null).map(({ hostname }) => hostname);
  return {
    args: [...run.args, '--non-interactive', `--server=${directoryUrl}`, ...listDirectoryArgs(dir)],
    // The DNS plugins use the same bundle, so it must also have the public CAs.
    files: { ...run.files, ...(directoryCa && { 'cas.pem': [...rootCertificates, directoryCa].join('\n') }) },
    env: {
      ...run.env,
      ...(directoryCa && { REQUESTS_CA_BUNDLE: join(dir, 'cas.pem') }),
      ...(proxy && { https_proxy: toProxyUrl(proxy), no_proxy: directHosts.join(',') }),
    },
  };
};

const planChallenge = ({ settings: { dns }, secrets }: AcmeOrder, dir: string): CertbotRun => {
  // No server reads the webroot. All replicas compute the responses instead (`challenge-listener.ts`).
  if (dns === undefined) return { args: ['--authenticator=webroot', `--webroot-path=${dir}`], files: {}, env: {} };
  const plugin = `dns-${dns.provider}`;
  const secret = secrets.dns ?? '';
  if (dns.provider === 'route53')
    return {
      args: [`--authenticator=${plugin}`],
      files: {},
      env: { AWS_ACCESS_KEY_ID: dns.accessKeyId, AWS_SECRET_ACCESS_KEY: secret },
    };
  const credentials =
    dns.provider === 'cloudflare'
      ? { dns_cloudflare_api_token: secret }
      : {
          dns_rfc2136_server: dns.server,
          dns_rfc2136_port: String(dns.port),
          dns_rfc2136_name: dns.keyName,
          dns_rfc2136_algorithm: dns.algorithm,
          dns_rfc2136_secret: secret,
        };
  return {
    args: [
      `--authenticator=${plugin}`,
      `--${plugin}-credentials=${join(dir, 'dns.ini')}`,
      `--${plugin}-propagation-seconds=${dns.propagationSeconds}`,
    ],
    files: { 'dns.ini': toIni(credentials) },
    env: {},
  };
};

/** The API's schema excludes line breaks, quotes and the other characters that have a meaning in an INI file. */
const toIni = (values: Readonly<Record<string, string | undefined>>): string =>
  Object.entries(values)
    .map(([name, value]) => `${name} = ${value}\n`)
    .join('');

const toProxyUrl = ({ origin, authorization }: ForwardProxy): string => {
  const header = authorization['proxy-authorization'];
  if (header === undefined) return origin;
  const [user = '', ...password] = Buffer.from(header.replace('Basic ', ''), 'base64').toString().split(':');
  return origin.replace('//', () => `//${encodeURIComponent(user)}:${encodeURIComponent(password.join(':'))}@`);
};
