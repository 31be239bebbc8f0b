import { runOn } from '../cluster/api';
import { cutLink, dropLargeFrames, losePackets } from '../faults';
import { Host } from '../kernel/host';
import { installPing } from '../models/ping';
import { installSetpriv } from '../models/setpriv';
import { scenario } from '../scenario';
import { checkPingContract } from './ping';

scenario('the model of ping keeps its contract', async () => {
  const host = new Host('host', '10.0.0.1');
  const target = new Host('target', '10.0.0.2');
  installPing(host);
  installSetpriv(host);
  host.powerOn();
  target.powerOn();
  const faults = {
    all: () => cutLink(host, target, { isOneWay: true }),
    half: () => losePackets(host, target, { isOneWay: true, lossRate: 0.5 }),
    large: () => dropLargeFrames(host, target, { isOneWay: true }),
  };
  await runOn(host, () =>
    checkPingContract({ searchPath: '/usr/bin', address: target.address, drop: async (packets) => faults[packets]() }),
  );
});
