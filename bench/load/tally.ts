/** An actor whose every call commits. */
import { Actor } from '../../kv/index.ts';

export class Tally extends Actor {
  state = { count: 0 };

  add(): number {
    return ++this.state.count;
  }
}
