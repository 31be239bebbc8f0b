import { Argument, type Command } from 'commander';
import { bashScript } from '../completion/bash';
import { fishScript } from '../completion/fish';
import { describeTree } from '../completion/tree';
import { zshScript } from '../completion/zsh';
import type { CommandFactory } from '../usage/command-factory';
import { defineCommand } from './command';

const SCRIPTS = { bash: bashScript, zsh: zshScript, fish: fishScript } as const;
type Shell = keyof typeof SCRIPTS;

/** `quorate completion`: prints a shell completion script for the program that the command belongs to. */
export const completionCommand: CommandFactory = (run) => {
  const command: Command = defineCommand(
    'completion',
    'Print a shell completion script. The script completes commands, options and the names of resources such as VMs and hosts.',
    [
      'quorate completion bash > /etc/bash_completion.d/quorate',
      `quorate completion zsh > "\${fpath[1]}/_quorate"`,
      'quorate completion fish > ~/.config/fish/completions/quorate.fish',
      'source <(quorate completion bash)                # enable completion in the current shell only',
    ],
  )
    .addArgument(new Argument('<shell>', 'shell to generate the script for').choices(Object.keys(SCRIPTS)))
    .action(
      run(async (session, _options, [shell = 'bash']) => {
        session.terminal.out(SCRIPTS[shell as Shell](describeTree(command.parent ?? command)));
      }),
    );
  return command;
};
