/** iputils' `ping -nq … ADDRESS`. Its packets are drawn when SIGQUIT asks for the totals, or a fault changes. */
import { type Host, hosts, type Program, runForever } from '../kernel/host';
import { faultObservers, isDropped, MAX_SMALL_PACKET_BYTES } from '../kernel/network';
import { world } from '../kernel/world';

const runPing: Program = (self) => {
  const getOption = (name: string): number => Number(self.argv[self.argv.indexOf(name) + 1]);
  const address = self.argv.at(-1);
  const totals = { sent: 0, received: 0 };
  const drawPackets = (): void => {
    const target = [...hosts.values()].find((host) => [host.address, host.storageAddress].includes(address ?? ''));
    const network = target?.address === address ? 'management' : 'storage';
    const packet = { network, isPing: true, isLarge: getOption('-s') > MAX_SMALL_PACKET_BYTES } as const;
    for (; self.startedAtMs + totals.sent * getOption('-i') * 1_000 <= world.nowMs; totals.sent += 1)
      if (target && !isDropped(self.host, target, packet) && !isDropped(target, self.host, packet))
        totals.received += 1;
  };
  faultObservers.add(drawPackets);
  self.exitHandlers.add(() => void faultObservers.delete(drawPackets));
  self.signalHandlers.set('SIGQUIT', () => {
    drawPackets();
    self.stderr.write(`\r${totals.received}/${totals.sent} packets\n`);
  });
  return runForever();
};

export const installPing = (host: Host): void => {
  host.installProgram('/usr/bin/ping', runPing);
  for (const name of ['eth0', 'eth1']) host.installFile(`/sys/class/net/${name}/mtu`, '1500\n');
};
