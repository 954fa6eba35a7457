/** Makes a host look like a supervisor and an activation like its server, for `processInfo` and the dashboard. */
import { tuple, type Pid, type Self } from '../../../runtime/index.ts';
import { describeValue, GEN_CALL, nameAtom, type ServerInfo } from '../../../runtime/internal.ts';
import { isRequest, replyTo } from '../../../supervisors/server/call.ts';
import { COUNT_CHILDREN, WHICH_CHILDREN } from '../../../supervisors/supervisor/supervisor-process.ts';
import type { ActorInstance } from '../state/instance.ts';

/** Lists the processes of a host's actors. */
type Activations = () => readonly Pid[];

/** Describes an activation as a server. Every activation has one, so it stores two references and computes the rest. */
export class ActivationInfo implements ServerInfo {
  readonly parent: Pid;
  readonly #instance: ActorInstance;

  constructor(host: Pid, instance: ActorInstance) {
    this.parent = host;
    this.#instance = instance;
  }

  get kind(): 'server' {
    return 'server';
  }

  get name(): string {
    return this.#instance.profile.definition.Class.name;
  }

  get label(): string {
    return this.#instance.label;
  }

  get children(): readonly Pid[] {
    return [];
  }

  get state(): unknown {
    return this.#instance.state;
  }
}

export function hostInfo(self: Self, type: string, activations: Activations): ServerInfo {
  return {
    kind: 'supervisor',
    name: `actors(${describeValue(type)})`,
    parent: self.pid,
    state: null,
    get children() {
      return activations();
    },
  };
}

/** Answers `Supervisor.whichChildren` and `Supervisor.countChildren`, and refuses the other calls of a supervisor. */
export function answerAsSupervisor(self: Self, message: unknown, activations: Activations): void {
  if (isRequest(message, GEN_CALL)) replyTo(self, message[1], answerOf(message[2], activations));
}

function answerOf(request: unknown, activations: Activations): unknown {
  if (request === WHICH_CHILDREN) return activations().map((pid) => tuple(undefined, pid, nameAtom('worker'), []));
  if (request !== COUNT_CHILDREN) return tuple(nameAtom('error'), nameAtom('badarg'));
  const size = activations().length;
  const counts = { specs: size, active: size, supervisors: 0, workers: size };
  return Object.entries(counts).map(([name, count]) => tuple(nameAtom(name), count));
}
