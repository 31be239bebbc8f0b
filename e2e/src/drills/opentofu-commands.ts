/** Builds the provider and runs OpenTofu with the commands of docs/guides/opentofu.md. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { findCommand, readDocumentedCommands } from '../documents/commands';
import { childEnv, repoRoot } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';

type Env = Readonly<Record<string, string>>;
/** A line of OpenTofu's output with `-json`. */
type Message = { type: string; change: { action: string; resource: { addr: string } } };

export const PROVIDER_DIR = 'integrations/terraform-provider-quorate';
/** The first build downloads and compiles all Go dependencies. */
export const GO_TIMEOUT_MS = 900_000;

/** Returns true if OpenTofu and Go are available. */
export const hasOpenTofu = (): boolean =>
  ['tofu', 'go'].every((program) => spawnSync(program, ['version'], { env: childEnv() }).status === 0);

/** Runs a shell script in the repository, and returns its output. Throws if the script fails. */
export const runBuildScript = async (script: string, env: Env = {}): Promise<string> => {
  const options = { env: childEnv({ CGO_ENABLED: '0', ...env }), timeoutMs: GO_TIMEOUT_MS };
  return expectSuccess(script, await runCommand(['sh', '-ec', `cd "$0"; ${script}`, repoRoot()], options)).stdout;
};

/** Installs the provider for the home directory `home`. Go keeps using the caches of the real home directory. */
export const installProvider = async (home: string): Promise<void> => {
  const goEnv = JSON.parse(await runBuildScript('go env -json GOCACHE GOENV GOMODCACHE GOPATH')) as Env;
  await runBuildScript(findCommand(readDocumentedCommands(), 'go build'), { ...goEnv, HOME: home });
};

/** Returns the commands for one OpenTofu working directory. Their arguments are separated by spaces. */
export const openWorkspace = (dir: string, env: Env) => {
  mkdirSync(dir, { recursive: true });
  const start = (args: string) =>
    runCommand(['tofu', `-chdir=${dir}`, ...args.split(' ')], {
      env: childEnv({ TF_CLI_ARGS: '-no-color', TF_CLI_CONFIG_FILE: '', ...env }),
      stdin: 'yes\n',
      timeoutMs: 120_000,
    });
  const run = async (args: string) => expectSuccess(`tofu ${args}`, await start(args)).stdout;
  return {
    dir,
    run,
    /** Writes the configuration in OpenTofu's JSON syntax. */
    configure: (config: object): void => {
      const terraform = { required_providers: { quorate: { source: 'quorate.internal/quorate/quorate' } } };
      writeFileSync(path.join(dir, 'main.tf.json'), JSON.stringify({ terraform, ...config }, null, 2));
    },
    /** Runs a command that must fail, and returns its errors without line breaks. */
    fail: async (args: string): Promise<string> => {
      const { code, stdout, stderr } = await start(args);
      if (code !== 1) throw new Error(`tofu ${args} exited with status ${code}\n${stdout}`);
      return stderr.replaceAll(/\s+/g, ' ');
    },
    /** Applies the configuration, and checks that the next plan is empty. Returns the actions by resource address. */
    apply: async () => {
      const output = await run('apply -auto-approve -json');
      await run('plan -detailed-exitcode');
      const changes = output
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line) as Message)
        .filter(({ type }) => type === 'planned_change');
      return {
        output,
        actions: Object.fromEntries(changes.map(({ change }) => [change.resource.addr, change.action])),
      };
    },
  };
};
