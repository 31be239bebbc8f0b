/** The shared setup of the installation tests, which install the packages on Debian hosts with a real systemd. */
import { beforeAll, beforeEach, onTestFinished } from 'vitest';
import { buildPackages } from '../harness/packages';
import {
  checkSystemdHostsSupport,
  createSystemdHosts,
  type HostsOptions,
  type SystemdHost,
} from '../harness/systemd-hosts';

/** The timeout of a test, which may have to build images first. Each step has its own timeout. */
export const INSTALLATION = { timeout: 3_600_000 };

/**
 * A script that adds a package to the repository /repo. Its arguments are the name, the version, the `postinst` command
 * and optionally the dependencies.
 */
export const PUBLISH = `set -e; cd /repo; mkdir -p build/DEBIAN; chmod 755 build build/DEBIAN
printf 'Package: %s\\nVersion: %s\\nArchitecture: all\\nMaintainer: Test <test@example.org>\\nDescription: test\\n' $1 $2 > build/DEBIAN/control
[ -z "$4" ] || echo "Depends: $4" >> build/DEBIAN/control
printf '#!/bin/sh\\n%s\\n' "$3" > build/DEBIAN/postinst; chmod 755 build/DEBIAN/postinst
dpkg-deb --build build $1.deb > /dev/null
for file in *.deb; do
  dpkg-deb --field $file; echo "Filename: ./$file"; echo "Size: $(stat -c %s $file)"
  echo "SHA256: $(sha256sum $file | cut -d ' ' -f 1)"; echo
done > Packages`;

/** Prints a line of progress. */
export const log = (line: string): void => void process.stderr.write(`${line}\n`);

/** Runs one step, and prints its duration, its label and the text that it returns. An error names the step. */
export const step = async (label: string, action: () => Promise<string>): Promise<void> => {
  const startedAtMs = performance.now();
  const result = await action().catch((cause: unknown) => {
    throw new Error(`the step "${label}" failed: ${String(cause)}`, { cause });
  });
  log(`  ${((performance.now() - startedAtMs) / 1_000).toFixed(1).padStart(6)} s  ${label}: ${result}`);
};

/**
 * Builds the packages before the tests of a file, unless `TEST_PACKAGES_DIR` has them. Skips the tests if this host
 * cannot run containers.
 * @returns A getter for the directory of the packages.
 */
export const usePackages = (): (() => string) => {
  let skipReason: string | null = null;
  let packages = '';
  beforeAll(async () => {
    skipReason = await checkSystemdHostsSupport();
    if (skipReason === null) packages = process.env['TEST_PACKAGES_DIR'] ?? (await buildPackages(log));
  }, INSTALLATION.timeout);
  beforeEach(({ skip }) => skip(skipReason !== null, skipReason ?? ''));
  return () => packages;
};

/** Boots hosts that are removed when the current test ends. If the test fails, the end of each journal is printed. */
export const startHosts = async (count: number, options: HostsOptions): Promise<readonly SystemdHost[]> => {
  const { hosts, close } = await createSystemdHosts(count, log, options);
  onTestFinished(async ({ task }) => {
    try {
      for (const host of task.result?.state === 'fail' ? hosts : [])
        log(`===== ${host.name}\n${(await host.run("journalctl --unit 'quorate*' --lines 60 --output cat")).stdout}`);
    } finally {
      await close();
    }
  });
  return hosts;
};

/** A container only exits when its systemd reboots, so this loop starts it again. Returns the order of the boots. */
export const bootAfterShutdown = (hosts: readonly SystemdHost[]): readonly string[] => {
  const boots: string[] = [];
  let isFinished = false;
  const watch = async (): Promise<void> => {
    while (!isFinished) {
      const states = await Promise.all(hosts.map((host) => host.isOn()));
      const stopped = hosts.filter((_, index) => !states[index]);
      if (stopped.length > 0) boots.push(stopped.map(({ name }) => name).join(' and '));
      await Promise.all([...stopped.map((host) => host.boot()), new Promise((resolve) => setTimeout(resolve, 2_000))]);
    }
  };
  const done = watch();
  onTestFinished(() => {
    isFinished = true;
    return done;
  });
  return boots;
};
