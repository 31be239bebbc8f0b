/** apt, and the script in which the host service runs it. The only package with updates is the kernel. */
import { appendFile, readFile, rename, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { APT_SCRIPT } from '@quorate/host/service/updates';
import type { Host, Process } from '../../kernel/host';
import { sleep, world } from '../../kernel/world';
import { unmodeled } from '../../node/unmodeled';
import { note } from '../../timeline';
import { installCeph } from '../ceph/programs';

const KERNEL = 'linux-image-amd64';
const SOURCE = 'http://deb.example/debian-security trixie-security/main amd64 Packages';
const DOWNLOAD_MS = [1_000, 5_000] as const;
const INSTALL_MS = [10_000, 30_000] as const;
/** The exit status of apt-get after any error. */
const APT_FAILED = 100;

const toVersion = (patch: number): string => `6.12.${patch}`;
const formatPolicy = (installed: number, candidate: number): string => `${KERNEL}:
  Installed: ${toVersion(installed)}
  Candidate: ${toVersion(candidate)}
  Version table:
     ${toVersion(candidate)} 500
        500 ${SOURCE}
 *** ${toVersion(installed)} 100
`;

export class Apt {
  /** The patch level of the kernel in the package source. A scenario raises it to publish an update. */
  published = 0;
  /** When the action `install` last succeeded. */
  installedAtMs = 0;
  hasCeph = false;
  readonly #host: Host;
  #isHeld = false;
  #listed = 0;
  #installed = 0;
  /** The patch level that dpkg has unpacked. It is higher than the installed one after an interruption. */
  #unpacked = 0;

  constructor(host: Host) {
    this.#host = host;
    host.bootHandlers.push(() => Object.assign(host, { kernelRelease: toVersion(this.#installed) }));
    host.installProgram('/usr/bin/apt-get', ({ argv, stdout }) => {
      if (!/^--simulate -o \S+ upgrade --with-new-pkgs$/.test(argv.slice(1).join(' '))) throw unmodeled(argv.join(' '));
      const update = `(${toVersion(this.#listed)} Debian-Security:13/stable-security [amd64])`;
      if (this.#isHeld) return 0;
      if (this.#listed > this.#unpacked) stdout.write(`Inst ${KERNEL} [${toVersion(this.#unpacked)}] ${update}\n`);
      if (this.#listed > this.#installed) stdout.write(`Conf ${KERNEL} ${update}\n`);
      return 0;
    });
    host.installProgram('/usr/bin/apt-cache', ({ argv, stdout }) => {
      if (argv.at(-1) === 'policy') stdout.write(`Package files:\n 500 ${SOURCE}\n`);
      else if (argv.at(-1) !== '?upgradable') throw unmodeled(argv.join(' '));
      else if (this.#listed > this.#unpacked) stdout.write(formatPolicy(this.#unpacked, this.#listed));
      return 0;
    });
    host.installProgram('/usr/bin/apt-mark', ({ argv, stdout }) => {
      if (argv[1] !== 'showhold') throw unmodeled(argv.join(' '));
      if (this.#isHeld) stdout.write(`${KERNEL}\n`);
      return 0;
    });
    // Quorate is not installed as a package, so there are no releases to upgrade to. Kernels are compared by name.
    host.installProgram('/usr/bin/dpkg-query', ({ argv }) => {
      if (!argv.includes('quorate') && !argv.includes('linux-image-*')) throw unmodeled(argv.join(' '));
      return 1;
    });
  }

  /** Does what `apt-mark hold` does for the kernel. */
  hold(): void {
    this.#isHeld = true;
    this.#host.installFile('/var/lib/dpkg/status', '');
  }

  /** True if the host runs the published kernel. */
  get isUpToDate(): boolean {
    return this.#host.kernelRelease === toVersion(this.published);
  }

  /** The model of `APT_SCRIPT`. Like that script, it writes a log and then its exit status. */
  async runScript({ argv }: Process): Promise<number> {
    const [, script = '', action = '', base = ''] = argv;
    if ((await readFile(script, 'utf8')) !== APT_SCRIPT) throw unmodeled(argv.join(' '));
    note(`apt: ${action}`);
    try {
      await appendFile(`${base}.log`, 'Reading package lists...\n');
      await this.#run(action, dirname(base));
      await writeFile(`${base}.new`, '0\n', { flush: true });
      await rename(`${base}.new`, `${base}.exit`);
      return 0;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOSPC') return APT_FAILED;
      throw error;
    }
  }

  async #run(action: string, dir: string): Promise<void> {
    if (action === 'install') return this.#install();
    if (!['refresh', 'download', 'install-ceph', 'install-ceph-client'].includes(action))
      throw unmodeled(`the apt action ${action}`);
    await sleep(world.random.between(...DOWNLOAD_MS));
    await writeFile(`${dir}/refreshed`, '');
    this.#listed = this.published;
    this.#host.installFile('/var/lib/apt/lists', '');
    if (!action.startsWith('install-ceph') || this.hasCeph) return;
    installCeph(this.#host);
    this.hasCeph = true;
  }

  async #install(): Promise<void> {
    if (this.#installed < this.#listed && !this.#isHeld) {
      this.#unpacked = this.#listed;
      this.#host.installFile('/var/lib/dpkg/status', '');
      await sleep(world.random.between(...INSTALL_MS));
      await this.#host.disk.waitForFlush();
      this.#installed = this.#unpacked;
      this.#host.installFile(`/boot/vmlinuz-${toVersion(this.#installed)}`, '');
      this.#host.installFile('/var/lib/dpkg/status', '');
    }
    this.installedAtMs = world.nowMs;
  }
}
