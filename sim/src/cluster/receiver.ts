/** A web server that receives the alerts and webhooks of a simulated cluster. */
import { createServer } from 'node:http';
import type { AlertMessage } from '@quorate/core/api/alerts';
import { Host, runForever } from '../kernel/host';
import type { Cluster } from './cluster';

export const RECEIVER_URL = 'http://10.0.0.2';

/**
 * Starts a web server, and creates the channel `hook` for all alerts and the channel `phone` for critical ones.
 * `pages` has the path and the body of every request that does not go to `hook`.
 */
export const startReceiver = async ({ api }: Cluster) => {
  const receiver = { isHookBroken: false, hooks: [] as AlertMessage[], pages: [] as string[] };
  const web = new Host('web', new URL(RECEIVER_URL).hostname);
  web.powerOn();
  web.run(['web-server'], () => {
    createServer((request, response) => {
      let body = '';
      request.on('data', (chunk) => (body += chunk));
      request.on('end', () => {
        const { url = '' } = request;
        const isRejected = url === '/hook' && receiver.isHookBroken;
        if (url !== '/hook') receiver.pages.push(`${decodeURIComponent(url.replaceAll('+', ' '))} ${body}`);
        else if (!isRejected) receiver.hooks.push(JSON.parse(body));
        response.writeHead(isRejected ? 503 : 204).end();
      });
    }).listen(80);
    return runForever();
  });
  await api.alerts.putChannel.mutate({ name: 'hook', kind: 'webhook', url: `${RECEIVER_URL}/hook` });
  await api.alerts.putChannel.mutate({
    name: 'phone',
    kind: 'ntfy',
    url: `${RECEIVER_URL}/topic`,
    severity: 'critical',
  });
  return receiver;
};
