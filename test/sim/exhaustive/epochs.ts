/**
 * The transitions for membership changes. The scenario defines the configurations. A member may adopt any newer one at
 * any time, and adopts it when it is asked to be a source. An incomplete member reads its sources one by one, and
 * merges their pages when it has enough.
 */
import type { Config } from '../../../kv/paxos/messages.ts';
import { hasMember } from '../../../kv/paxos/transfer.ts';
import type { Model } from './model.ts';
import { memberName } from './names.ts';
import { copyMember, copyState, withNumber, type MemberState, type State } from './state.ts';

export function expandEpochs(model: Model, state: State): void {
  state.members.forEach((member, m) => {
    const { epoch, syncedEpoch } = model.members.at(member.acceptor);
    for (const config of model.variant.configs.slice(epoch)) {
      // An empty node outside the configuration has no effect on anything.
      if (syncedEpoch === 0 && !hasMember(config, memberName(m))) continue;
      model.emitMemberChange(adopted(model, state, m, config), (narrator) => narrator.adoption(m, config));
    }
    const after = merged(model, state, m);
    if (after !== null) return model.emitMemberChange(after, (narrator) => narrator.merge(m));
    for (let source = 0; source < state.members.length; source++) {
      const next = copied(model, state, m, source);
      if (next !== null) model.emitMemberChange(next.state, (narrator) => narrator.copy(m, source, next.page));
    }
  });
}

/** These members adopt the configuration, and those that need a state transfer do it from the first sources. */
export function adoptTogether(model: Model, initial: State, members: readonly number[], config: Config): State {
  let state = initial;
  for (const m of members) state = adopted(model, state, m, config);
  for (const m of members) {
    for (let source = 0; source < state.members.length; source++) {
      state = copied(model, state, m, source)?.state ?? state;
      state = merged(model, state, m) ?? state;
    }
  }
  return state;
}

function adopted(model: Model, state: State, m: number, config: Config): State {
  const { acceptor } = state.members[m] as MemberState;
  if (model.members.at(acceptor).epoch >= config.epoch) return state;
  return withMember(state, m, { acceptor: model.members.adopt(acceptor, m, config), pages: [] });
}

/** Returns the state after the member has read one more source, or null if it has no use for that source. */
function copied(model: Model, state: State, m: number, source: number): { state: State; page: number } | null {
  const { members, variant } = model;
  const { acceptor, pages } = state.members[m] as MemberState;
  const { config, isComplete } = members.at(acceptor);
  if (config === null || isComplete || !hasMember(config, memberName(m))) return null;
  if (pages.some((page) => members.pageAt(page).id === memberName(source))) return null;
  if (!members.canServe((state.members[source] as MemberState).acceptor, source, config)) return null;
  const sealed = variant.servesUnsealed === true ? state : adopted(model, state, source, config);
  const page = members.serve((sealed.members[source] as MemberState).acceptor, source);
  const next = withMember(sealed, m, { pages: withNumber(pages, page) });
  // A pause before the merge matters only if the member votes meanwhile.
  return { state: members.at(acceptor).active ? next : (merged(model, next, m) ?? next), page };
}

/** Returns the state after the member has merged its pages, or null if it does not have enough pages. */
function merged(model: Model, state: State, m: number): State | null {
  const member = state.members[m] as MemberState;
  const acceptor = member.pages.length === 0 ? null : model.members.merge(member.acceptor, m, member.pages);
  return acceptor === null ? null : withMember(state, m, { acceptor, pages: [] });
}

function withMember(state: State, m: number, changes: Partial<MemberState>): State {
  const next = copyState(state);
  next.members[m] = { ...copyMember(state.members[m] as MemberState), ...changes };
  return next;
}
