/**
 * The startup steps that other code reacts to. The daemon reports its steps as lines of text, so the code that writes
 * one of these lines and the code that recognizes it must both use this file.
 */

const WAITING_PREFIX = 'waiting for ';

/** Returns the step that reports a wait for something outside the daemon, such as "waiting for etcd". */
export const waitingStep = (subject: string): string => `${WAITING_PREFIX}${subject}`;

/** Returns true if the step reports a wait, which may last longer than systemd's start timeout. */
export const isWaitingStep = (step: string): boolean => step.startsWith(WAITING_PREFIX);

export const WAITING_FOR_ETCD_STEP = waitingStep('etcd');

/** The last step of a join, by the role in which the replica joined. `quorated join` reads the role from this step. */
export const JOINED_STEPS = { voter: 'promoted to voter', standby: 'kept as a standby' } as const;
