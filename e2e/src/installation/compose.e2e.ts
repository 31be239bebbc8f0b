/** Builds the container image, and runs the cluster of docker-compose.yml in a private Docker engine. */
import { QUORATE_VERSION } from '@quorate/core/version';
import { it, onTestFinished } from 'vitest';
import { startContainerEngine } from '../harness/container-engine';
import { buildHostImage } from '../harness/systemd-images';
import { waitFor } from '../harness/wait-for';
import { firstLine, WAIT_MS } from './install-steps';
import { INSTALLATION, log, step, usePackages } from './test-hosts';

const BUILD_MS = 1_800_000;

const getPackages = usePackages();

it('the Compose cluster keeps its data when its containers are killed and replaced', INSTALLATION, async () => {
  const { runOrThrow, buildBaseImage, close } = await startContainerEngine();
  onTestFinished(close);
  const quorate = (command: string) => runOrThrow(`compose exec -T quorate-2 quorate ${command}`);
  const waitForHealthyCluster = async (): Promise<string> => {
    await runOrThrow(
      'for port in 8081 8082 8083; do until curl -fsk https://127.0.0.1:$port/readyz; do sleep .3; done; done',
    );
    const poll = async () => /.*3 of 3 voters.*/.exec(await quorate('cluster status'))?.[0] ?? null;
    return waitFor(poll, { timeoutMs: WAIT_MS, everyMs: 200, description: 'the cluster to have three voters' });
  };
  const waitForLog = (pattern: RegExp): Promise<RegExpExecArray> =>
    waitFor(async () => pattern.exec(await runOrThrow('compose logs --no-color quorate-1')), {
      timeoutMs: WAIT_MS,
      everyMs: 1_000,
      description: `${pattern} in the log`,
    });
  await runOrThrow('compose down --volumes');
  await step('build a local base image', async () => {
    await buildBaseImage({ debianImage: await buildHostImage(log), packages: getPackages() });
    return 'built';
  });
  await step('"compose up" builds the image, one replica creates the cluster, and two join', () =>
    runOrThrow('compose up -d --build', { timeoutMs: BUILD_MS }).then(waitForHealthyCluster),
  );
  await step('sign in with the URL and password from the log', async () => {
    const [, url, password] = await waitForLog(/Dashboard: (\S+).*?Password: +(\S+)/s);
    const body = JSON.stringify({ userName: 'admin', password });
    await runOrThrow(`curl -fsSk ${url}/ | grep -qi '<html'`);
    await runOrThrow(
      `curl -fsSk -H 'origin: ${url}' -H 'content-type: application/json' -d '${body}' ${url}/trpc/session.signIn`,
    );
    return `${url}, with ${firstLine(await runOrThrow('compose exec -T quorate-1 etcd --version'))}`;
  });
  await step('create a backup', async () => firstLine(await quorate('cluster backup create --wait')));
  await step('kill and start all containers', () =>
    runOrThrow('compose kill; compose start').then(waitForHealthyCluster),
  );
  await step('remove and recreate all containers', () =>
    runOrThrow('compose down; compose up -d').then(waitForHealthyCluster),
  );
  await step('a later start keeps the password', async () => (await waitForLog(/Password: +already set/))[0]);
  await step('replace the containers one at a time', async () => {
    for (const name of ['quorate-3', 'quorate-2', 'quorate-1'])
      await runOrThrow(`compose up -d --no-deps --force-recreate ${name}`).then(waitForHealthyCluster);
    await quorate('user list | grep admin');
    return firstLine(await quorate(`--version | grep -F ${QUORATE_VERSION}`));
  });
  await step('remove the containers and volumes', () =>
    runOrThrow('compose down --volumes; [ -z "$(docker ps -aq; docker volume ls -q)" ]; printf "nothing is left"'),
  );
});
