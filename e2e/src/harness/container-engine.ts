/**
 * A private Docker engine in its own network namespace, so it never changes this host's bridges or firewall. Image
 * builds reach the package registries through slirp4netns, which forwards connections in user space. Needs root.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { childEnv, repoRoot } from './paths';
import { expectSuccess, runCommand } from './run-command';
import { waitFor } from './wait-for';

export type ContainerEngine = {
  /**
   * Runs a shell command next to docker-compose.yml, in the namespace where ports are published. The shell function
   * `compose` is whichever Compose is installed. Resolves to the standard output, and throws if the command fails.
   */
  readonly runOrThrow: (command: string, options?: { readonly timeoutMs?: number }) => Promise<string>;
  /** Builds an image that stands in for the official Node.js image, which hosts without a registry cannot pull. */
  readonly buildBaseImage: (options: { readonly debianImage: string; readonly packages: string }) => Promise<void>;
  readonly close: () => Promise<void>;
};

const COMPOSE =
  'compose() { if command -v docker-compose > /dev/null; then docker-compose "$@"; else docker compose "$@"; fi; }';
const BASE_IMAGE = 'quorate-test-base';
/** The DNS forwarder of slirp4netns; see its manual page. */
const SLIRP_DNS = '10.0.2.3';

/**
 * Returns a script that builds the base image. It adds Node.js and etcd from the runtime package, and this host's npm,
 * npm registry and trusted CAs, to a Debian image from podman.
 */
const baseImageScript = (debianImage: string, packages: string): string => `
docker image inspect ${BASE_IMAGE} > /dev/null 2>&1 && exit 0
context=$(mktemp -d); container=$(podman create ${debianImage})
trap 'podman rm "$container"; rm -rf "$context"' EXIT
podman export -o "$context/debian.tar" "$container"
dpkg-deb -x '${packages}'/quorate-runtime_*.deb "$context/runtime"
cp -rL "$(dirname "$(realpath "$(command -v npm)")")/.." "$context/npm"
cp /etc/ssl/certs/ca-certificates.crt "$context"
docker build -q -t ${BASE_IMAGE} -f - "$context" << END
FROM scratch
ADD debian.tar /
COPY runtime/usr/lib/quorate-runtime/bin /usr/local/bin
COPY npm /usr/local/lib/node_modules/npm
COPY ca-certificates.crt /etc/ssl/certs/
ENV NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt npm_config_registry=$(npm config get registry)
RUN ln -s ../lib/node_modules/npm/bin/npm-cli.js /usr/local/bin/npm
END`;

/**
 * Starts the private Docker engine and waits until it can reach the network.
 * @throws Error that says what to install, if a tool is missing.
 */
export const startContainerEngine = async (): Promise<ContainerEngine> => {
  const toolCheck = await runCommand(
    ['sh', '-ec', `${COMPOSE}; command -v dockerd; command -v slirp4netns; compose version`],
    { env: childEnv() },
  );
  if (toolCheck.code !== 0)
    throw new Error('Docker, Compose and slirp4netns are needed: apt-get install docker.io docker-compose slirp4netns');
  // The directory is outside the checkout because a Unix socket path is limited to 107 bytes.
  const dir = mkdtempSync(path.join(tmpdir(), 'quorate-docker-'));
  const env = childEnv({ DOCKER_HOST: `unix://${dir}/socket`, COMPOSE_PROJECT_NAME: 'quorate', BASE_IMAGE });
  const start = `ip link set lo up; exec dockerd --dns ${SLIRP_DNS} --data-root "$1" --exec-root "$0/run" --pidfile "$0/pid" -H "$DOCKER_HOST"`;
  const engine = spawn('unshare', ['--net', '--mount', 'sh', '-ec', start, dir, path.join(dir, 'data')], {
    env,
    stdio: 'ignore',
  });
  const children = [{ child: engine, exited: once(engine, 'exit') }];
  const run = (command: string, timeoutMs = 300_000) =>
    runCommand(
      ['nsenter', `--net=/proc/${engine.pid}/ns/net`, 'sh', '-ec', `cd "$0"; ${COMPOSE}; ${command}`, repoRoot()],
      { env, timeoutMs },
    );
  const runOrThrow: ContainerEngine['runOrThrow'] = async (command, { timeoutMs } = {}) =>
    expectSuccess(command, await run(command, timeoutMs)).stdout;
  const close = async (): Promise<void> => {
    for (const { child, exited } of children) {
      child.kill('SIGTERM');
      await exited;
    }
    rmSync(dir, { recursive: true, force: true });
  };
  try {
    await waitFor(async () => (await run('docker ps')).code === 0, {
      timeoutMs: 60_000,
      everyMs: 250,
      description: 'Docker to respond',
    });
    const slirp = spawn('slirp4netns', ['--configure', '--disable-host-loopback', String(engine.pid), 'tap0'], {
      env,
      stdio: 'ignore',
    });
    children.push({ child: slirp, exited: once(slirp, 'exit') });
    await waitFor(async () => (await runOrThrow('ip route show default')) !== '', {
      timeoutMs: 60_000,
      everyMs: 250,
      description: 'the route through slirp4netns',
    });
  } catch (error) {
    await close();
    throw error;
  }
  return {
    runOrThrow,
    buildBaseImage: async ({ debianImage, packages }) =>
      void (await runOrThrow(baseImageScript(debianImage, packages))),
    close,
  };
};
