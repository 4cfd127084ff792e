"""A worker of torchrun: learns y = 3x with the others, from a checkpoint, until its folder has the file `stop`."""

import os
import sys
import time
from datetime import timedelta
from pathlib import Path

import torch
import torch.distributed as dist


def write(path, text):
    path.with_suffix(".new").write_text(text)
    path.with_suffix(".new").replace(path)


folder = Path(sys.argv[1])
dist.init_process_group("gloo", timeout=timedelta(seconds=120))
step = int((folder / "step").read_text().split()[0]) if (folder / "step").exists() else 0
model = torch.nn.Linear(1, 1, bias=False)
torch.nn.init.constant_(model.weight, float((folder / "weight").read_text()) if step else 0.0)
parallel = torch.nn.parallel.DistributedDataParallel(model)
optimizer = torch.optim.SGD(parallel.parameters(), lr=0.2)
while True:
    inputs = torch.tensor([[1.0 + dist.get_rank() / 10]])
    optimizer.zero_grad()
    torch.nn.functional.mse_loss(parallel(inputs), 3 * inputs).backward()
    optimizer.step()
    step += 1
    states = [torch.zeros(3, dtype=torch.int64) for _ in range(dist.get_world_size())]
    dist.all_gather(states, torch.tensor([os.getpid(), os.getppid(), (folder / "stop").exists()]))
    if dist.get_rank() == 0:
        write(folder / "weight", str(model.weight.item()))
        write(folder / "step", " ".join([str(step), *(f"{each[0]} {each[1]}" for each in states)]))
    if states[0][2]:
        break
    time.sleep(0.1)  # stands for the work of a step, and leaves the processors to the others
dist.barrier()
# PyTorch sometimes aborts while the interpreter shuts down. torchrun would then wait for a restart of the finished job.
os._exit(0)
