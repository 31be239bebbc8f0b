/** A program that uses each client for external services once, as the daemon would in the same environment. */
import type { Channel } from '@quorate/core/api/alert-channels';
import type { AlertMessage } from '@quorate/core/api/alerts';
import { errorChain } from '@quorate/core/errors/app-error';
import { openObjectStore } from '@quorate/host/object-store';
import { readEnvironment } from '@quorate/kit/environment';
import { sendHttp } from '@quorate/kit/http-send';
import { openDownload, sendOutgoing } from '@quorate/kit/outgoing-request';
import { parseProxySettings } from '@quorate/kit/proxy-settings';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { createProviderFetch } from '../../modules/access/oidc/provider-fetch';
import { sendAlert } from '../../modules/monitoring/alerts/send';

export type Targets = {
  readonly web: string;
  readonly s3: string;
  readonly smtp: string;
  readonly internal: string;
  readonly caPem: string | null;
};

/** Prints a JSON object that has "ok" or the error messages for each client. */
export const runClients = async ({ web, s3, smtp, internal, caPem }: Targets): Promise<void> => {
  const proxySettings = parseProxySettings(readEnvironment());
  const signal = createTestPass(new AbortController().signal);
  const request = { url: web, allowLocal: true, proxySettings, signal };
  const alert = (kind: Channel['kind'], url: string) => {
    const channel = { kind, from: 'quorate@example.test', to: ['ops@example.test'] } as Channel;
    const message: AlertMessage = {
      ...{ id: '1', state: 'test', severity: 'info', code: 'TEST', subject: null, title: 'Test', vms: [] },
      ...{ effect: '', response: '', evidence: '', since: '2026-01-01T00:00:00Z', until: null, sentBy: 'n0' },
      cause: { kind: 'cluster', name: 'cluster' },
      nextStep: { text: '', action: 'show-help', target: null },
      cluster: { id: '1', quorum: '', url: null },
    };
    return sendAlert({ channel, target: { url, secret: null }, message, nowMs: 0, proxySettings }, signal);
  };
  const clients = {
    webhook: () => sendOutgoing({ ...request, method: 'POST', headers: {}, body: 'x', maxBytes: 0 }),
    image: async () => (await openDownload(request)).close(),
    alert: () => alert('webhook', web),
    oidc: () =>
      createProviderFetch({ ca: caPem, proxySettings })(web, {
        method: 'GET',
        headers: {},
        body: undefined,
        redirect: 'manual',
      }),
    s3: async () => {
      const keys = { accessKeyId: 'S3RVER', secretAccessKey: 'S3RVER' };
      const store = await openObjectStore({
        ...keys,
        endpoint: s3,
        bucket: 'backups',
        region: 'r',
        pathStyle: true,
        caPem,
        proxySettings,
      });
      await store.putText('a', 'b', signal).finally(store.close);
    },
    mail: () => alert('mail', smtp),
    internal: async () => (await sendHttp({ url: internal, options: {} })).destroy(),
  };
  const results: Record<string, string> = {};
  for (const [name, use] of Object.entries(clients))
    results[name] = await use().then(
      () => 'ok',
      (error: unknown) => errorChain(error).join(': '),
    );
  process.stdout.write(JSON.stringify(results));
};
