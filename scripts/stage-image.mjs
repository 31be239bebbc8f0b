// The build step of the Dockerfile: builds Quorate and writes the files of the image to .quorate/image/usr.
import { copyFileSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { switchToPinnedNode } from './lib/node.mjs';
import { root, stateDir } from './lib/paths.mjs';
import { chooseEtcdToPack, nodeVersionWarning } from './lib/runtime.mjs';
import { whyNotSelfContained } from './lib/self-contained.mjs';
import { printProblem, setup } from './lib/setup.mjs';
import { stageInstallation, stageProgram, stageRuntime } from './lib/stage.mjs';
import { listProgramSoftware, listRuntimeSoftware } from './lib/third-party/shipped-software.mjs';

const log = (line) => process.stdout.write(`image   ${line}\n`);

await switchToPinnedNode();
try {
  const etcd = await chooseEtcdToPack({ log });
  await setup({ etcd: false });
  const image = join(stateDir, 'image');
  const program = join(image, 'program');
  rmSync(image, { recursive: true, force: true });
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  // The build context has no .git directory.
  const build = { version, commit: 'unknown', node: process.versions.node, etcd: etcd.version };
  stageProgram(program, build, await listProgramSoftware());
  for (const file of ['healthcheck.mjs', 'compose-lab.sh'])
    copyFileSync(join(root, 'deploy', file), join(program, file));
  stageInstallation(image, program);
  // The container can use the base image's Node.js. A replica serves this additional copy to hosts that run the join
  // command.
  const isPortable = (await whyNotSelfContained(process.execPath)) === undefined;
  const { components, warning: licenseWarning } = await listRuntimeSoftware(etcd);
  stageRuntime(image, { node: isPortable ? process.execPath : undefined, etcdBin: etcd.bin, components });
  log(`Quorate ${version} with Node.js ${process.versions.node} and etcd ${etcd.version}`);
  for (const warning of [nodeVersionWarning(), etcd.warning, licenseWarning]) {
    if (warning !== undefined) log(`warning: ${warning}`);
  }
} catch (error) {
  printProblem(error);
  process.exitCode = 1;
}
