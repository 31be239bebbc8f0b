import { HOST_SERVICE_DIRS } from '@quorate/core/config/host-schema';
import { runOn } from '../cluster/api';
import { Server } from '../cluster/server';
import { hosts } from '../kernel/host';
import { sleep } from '../kernel/world';
import { installCeph } from '../models/ceph/programs';
import { installHostService } from '../models/host-service/install';
import { installQemu } from '../models/qemu/programs';
import { SECOND, scenario, until } from '../scenario';
import { note } from '../timeline';
import { type CephHost, cephContract } from './ceph';

const startHost = (number: number): CephHost => {
  const server = new Server(number);
  installHostService(server);
  installCeph(server);
  installQemu(server);
  server.powerOn();
  return {
    ...{ name: server.name, address: server.storageAddress, serviceDir: HOST_SERVICE_DIRS.run },
    run: (work) => runOn(server, work),
    powerOff: () => server.powerOff(),
    powerOn: () => server.powerOn(),
  };
};

const signalOsds = (signal: NodeJS.Signals): void => {
  for (const osd of [...hosts.values()].flatMap((host) => host.findProcesses('ceph-osd'))) osd.kill(signal);
};

scenario('the model of Ceph meets its contract', async () => {
  const subject = { hosts: [startHost(0), startHost(1), startHost(2)] as const, until, signalOsds };
  await sleep(SECOND);
  for (const [title, run] of Object.entries(cephContract)) {
    note(title);
    await run(subject);
  }
});
