import { expect, it } from 'vitest';
import { importConnections } from './connections';
import type { Host } from './host';
import type { NetworkModel } from './model';

it('updates the marks of at most 100 tracked connections, and adds all connections', async () => {
  const entries = Array.from({ length: 150 }, (_, index) => {
    const ports = `--sport ${index + 1} --dport 53 --reply-port-src 53 --reply-port-dst ${index + 1}`;
    return `-A -t 30 -u SEEN_REPLY -s 10.0.0.2 -d 10.0.0.3 -r 10.0.0.3 -q 10.0.0.2 -p udp ${ports}`;
  });
  let loaded = '';
  const run = async (_namespace: string, _command: string[], text?: string) => {
    loaded = text ?? '';
    return entries.join('\n');
  };
  const model = {
    getOverlay: () => ({ cidr: '10.0.0.0/24', ipv6Cidr: 'fd00::/64' }),
    findMembers: () => [{ address: '10.0.0.2', floatingAddresses: [] }],
  };
  const connections = entries.map((entry) => `${entry} -m 7`).join('\n');
  const input = { vni: 1, mac: '52:54:00:00:00:01', connections };
  await importConnections({ run } as unknown as Host, model as unknown as NetworkModel, input);
  expect([loaded.match(/^-A /gm)?.length, loaded.match(/^-U /gm)?.length]).toEqual([150, 100]);
});
