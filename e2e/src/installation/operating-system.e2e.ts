/** Runs the contract of the simulator's models of apt and systemd against the real programs. */
import { HOST_SERVICE_DIRS } from '@quorate/core/config/host-schema';
import { it } from 'vitest';
import { type OperatingSystemSubject, operatingSystemContract } from '../../../sim/src/contracts/operating-system';
import { INSTALL, type SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { INSTALLATION, PUBLISH, startHosts, step, usePackages } from './test-hosts';

const getPackages = usePackages();

it('apt and systemd meet the contract of their models', INSTALLATION, async () => {
  const [host] = (await startHosts(1, { packages: getPackages() })) as [SystemdHost];
  // A container cannot boot another kernel, so the package asks for the reboot with a file.
  const publish = (patch: number, command = 'sleep 20; touch /run/reboot-required') =>
    host.runOrThrow(`sh /repo/publish linux-image-amd64 6.12.${patch} '${command}'`);
  await host.write('/repo/publish', PUBLISH);
  await publish(0, 'true');
  await host.runOrThrow(`${INSTALL} /repo/linux-image-amd64.deb`);
  await host.runOrThrow('systemctl add-wants multi-user.target quorate-host && systemctl start quorate-host');
  await host.write('/etc/apt/sources.list', 'deb [trusted=yes] copy:/repo ./\n');
  // A container only exits when its systemd reboots.
  const ensureOn = async () => (await host.isOn()) || host.boot();
  const subject: OperatingSystemSubject = {
    getServiceDir: () => host.getRootDir() + HOST_SERVICE_DIRS.run,
    run: (work) => work(),
    publishKernel: publish,
    holdKernel: () => host.runOrThrow('apt-mark hold linux-image-amd64'),
    cutPower: () => host.powerCut(),
    until: (description, isMet) =>
      waitFor(() => ensureOn().then(isMet), { description, timeoutMs: 120_000, everyMs: 500 }),
  };
  for (const [title, run] of Object.entries(operatingSystemContract))
    await step(title, () => run(subject).then(() => 'passed'));
});
