import { HOST_SERVICE_DIRS } from '@quorate/core/config/host-schema';
import { runOn } from '../cluster/api';
import { Server } from '../cluster/server';
import { cutPower } from '../faults';
import { sleep } from '../kernel/world';
import { getOperatingSystem, installHostService } from '../models/host-service/install';
import { SECOND, scenario, until } from '../scenario';
import { note } from '../timeline';
import { type OperatingSystemSubject, operatingSystemContract } from './operating-system';

scenario('the models of apt and systemd meet their contract', async () => {
  const server = new Server(0);
  installHostService(server);
  server.powerOn();
  const subject: OperatingSystemSubject = {
    getServiceDir: () => HOST_SERVICE_DIRS.run,
    run: (work) => runOn(server, work),
    publishKernel: (published) => Object.assign(getOperatingSystem(server).apt, { published }),
    holdKernel: () => getOperatingSystem(server).apt.hold(),
    cutPower: () => cutPower(server)(),
    until,
  };
  await sleep(SECOND);
  for (const [title, run] of Object.entries(operatingSystemContract)) {
    note(title);
    await run(subject);
  }
});
