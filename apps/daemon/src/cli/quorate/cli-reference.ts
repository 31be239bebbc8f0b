/** docs/reference/cli.md from the commands themselves; a test keeps the page equal to it. */
import type { Command } from 'commander';
import { allOf, createProgram } from './program';

const WIDTH = 130;
const OF_ALL = /\n\nOptions of all commands.*$/;

/** The whole page. */
export const renderCliReference = (): string => {
  const program = createProgram(() => async () => undefined, { out: () => undefined });
  const commands = allOf(program).filter((command) => command.commands.length === 0);
  const sections = commands.map((command) => [`## ${pathOf(command)}`, '', '```text', helpOf(command).replace(OF_ALL, ''), '```', ''].join('\n'));
  return [INTRODUCTION, '```text', helpOf(program), '```', '', ...sections].join('\n');
};

const INTRODUCTION = `# CLI reference

<!-- Generated from the commands in apps/daemon/src/cli/quorate by the test cli-reference.test.ts beside them. Do not edit:
     change them and run it with UPDATE_DOCS=1. -->

The client of a cluster. Every command takes the options of the program, before or after its own.

- **Whom it asks.** What is named with \`--socket\` or \`--endpoint\` (\`QUORATE_ENDPOINTS\`); else the replicas of the context (\`--context\`,
  \`QUORATE_CONTEXT\`, else the current one of \`quorate config use\`); else the admin socket of an installed replica on this host. When a replica is
  silent, dies or cannot serve, the next is asked. A change carries an idempotency key and keeps it, so it happens once; a watch goes on behind the
  last event. It is the [shared client](../../packages/core/src/client/README.md).
- **As whom.** With the token of \`--token-file\`, \`--token\` or \`QUORATE_TOKEN\`, else that of the context. A token of a context goes to no endpoints but its own.
- **Trust.** \`https\` endpoints must show a certificate of the CA that is named, by file or by fingerprint (\`QUORATE_CA_FINGERPRINT\`, the context), else one
  that this machine trusts. With a wrong fingerprint nothing is sent. Plain \`http\` is accepted for loopback addresses only.
- **Answers** go to standard output, everything else to standard error. With \`--json\` (or \`--output json\`) the answer is one line of the very JSON that
  the [API](api.md) gives, a watch one line per change, and an error one problem document on standard error.
- **Errors** say what, why, and how to fix it, with a stable code; the exit status follows from the [code](errors.md).
- **Lost responses.** If the result of a change is unknown, the command says so and checks for up to a minute. If the result stays unknown, the
  exit status is 13 (\`OUTCOME_UNKNOWN\`): the change may have been applied.
- Colours only on a terminal and without \`NO_COLOR\`; they never say anything that the words do not.
`;

const pathOf = (command: Command): string => (command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`);

const helpOf = (command: Command): string => {
  let text = '';
  command.configureOutput({
    writeOut: (part) => {
      text += part;
    },
    getOutHelpWidth: () => WIDTH,
    getOutHasColors: () => false,
  });
  command.outputHelp();
  return text.trim();
};
