import type { Host, Program } from '../kernel/host';
import { findProgram } from '../node/child-process';

/** `setpriv [--pdeathsig SIGNAL] … -- COMMAND` becomes the command, which gets the signal when its parent exits. */
const runSetpriv: Program = (self) => {
  const { argv, parent, env } = self;
  const signal = argv.includes('--pdeathsig') ? (argv[argv.indexOf('--pdeathsig') + 1] as NodeJS.Signals) : null;
  // The kernel sends no signal if the parent has exited already, but systemd then kills the rest of the parent's unit.
  if (parent?.exit) return 1;
  const onParentExit = (): void => self.kill(signal ?? 'SIGCONT');
  parent?.exitHandlers.add(onParentExit);
  self.exitHandlers.add(() => parent?.exitHandlers.delete(onParentExit));
  self.argv = argv.slice(argv.indexOf('--') + 1);
  const program = findProgram(self.argv[0] ?? '', env.PATH);
  return program === null ? 127 : program(self);
};

export const installSetpriv = (host: Host): void => host.installProgram('/usr/bin/setpriv', runSetpriv);
